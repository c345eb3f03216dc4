//! The way back from an update of an app with copies: a snapshot of its data, and a config with its earlier specs.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shoal_api_types::{
    jobs::{MadeSnapshot, Purpose, UNDO_STEPS},
    objects::{File, Service},
    spec_defaults::ask_for_the_same,
};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use shoal_scheduler::spec::ServiceSpec;

use crate::{
    file,
    format::{human, words::harmless},
    plan,
    question::confirm,
    remove, restoring,
    revisions::Revisions,
    session::Session,
    snapshot,
};

/// The label of such a config. Its value is the name of the project.
const LABEL: &str = "shoal.undo-of";

/// Users must confirm an undo that takes back the writes of a longer time. Later updates may have had no snapshot.
const ASK_AFTER: jiff::SignedDuration = jiff::SignedDuration::from_hours(1);

/// The option of the commands that update or remove an app.
#[derive(clap::Args, Clone, Copy, Debug, Default)]
pub(crate) struct UndoArgs {
    /// Take no snapshot of an app with copies first; the change then can't be undone
    #[arg(long)]
    no_snapshot: bool,
}

/// An earlier state of an app.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Point {
    /// In the format of RFC 3339.
    taken_at: String,
    services: Vec<Value>,
    snapshots: Vec<MadeSnapshot>,
    /// The [`objects`] that the specs name. After `down` and `up`, they have other ids.
    objects: BTreeMap<String, String>,
    /// The revision of the project's files.
    #[serde(default)]
    revision: Option<String>,
}

/// The ids of all networks, secrets and configs, by their kinds and names.
async fn objects(session: &Session) -> Result<BTreeMap<String, String>, CliError> {
    let mut all = BTreeMap::new();
    for (path, id, name) in [
        ("/networks", "Id", "/Name"),
        ("/secrets", "ID", "/Spec/Name"),
        ("/configs", "ID", "/Spec/Name"),
    ] {
        let listed: Vec<Value> = session.client.get(path).await?;
        all.extend(listed.iter().filter_map(|one| {
            Some((
                format!("{path}/{}", one.pointer(name)?.as_str()?),
                one[id].as_str()?.to_owned(),
            ))
        }));
    }
    Ok(all)
}

/// The ids of a project's configs, by their numbers.
async fn configs(session: &Session, project: &str) -> Result<BTreeMap<u64, String>, CliError> {
    let own = Filters::default().and("label", &format!("{LABEL}={project}"));
    let all: Vec<File> = session
        .client
        .get(Target::new("/configs").filtered(&own))
        .await?;
    let prefix = format!("{project}.undo-");
    Ok(all
        .into_iter()
        .filter_map(|one| Some((one.spec.name.strip_prefix(&prefix)?.parse().ok()?, one.id)))
        .collect())
}

/// Removes all but the last `kept` earlier states of a project. Their snapshots stay.
pub(crate) async fn forget(session: &Session, project: &str, kept: usize) -> Result<(), CliError> {
    // A role without configs has none.
    for id in configs(session, project)
        .await
        .unwrap_or_default()
        .values()
        .rev()
        .skip(kept)
    {
        session
            .client
            .delete(Target::new("/configs").segment(id))
            .await?;
    }
    Ok(())
}

/// Whether two specs run the same program with the same settings.
pub(crate) fn is_same_version(one: &Value, other: &Value) -> bool {
    let version = |spec: &Value| {
        let mut template = spec["TaskTemplate"].clone();
        template["ForceUpdate"] = 0.into();
        json!({"TaskTemplate": template, "Labels": {"extras": spec["Labels"][ServiceSpec::EXTRAS_LABEL]}})
    };
    ask_for_the_same(&version(one), &version(other))
}

/// Removes the state that `down` has recorded, if `up` has started the same version again. After an error, it stays.
pub(crate) async fn forget_restart(
    session: &Session,
    project: &str,
    present: &[Service],
) -> Option<()> {
    let (_, config) = configs(session, project).await.ok()?.pop_last()?;
    let earlier = read(session, &config).await.ok()?.services;

    let is_as_before = |one: &Service| {
        earlier
            .iter()
            .any(|spec| spec["Name"] == one.spec.name && is_same_version(spec, one.spec.json()))
    };
    if present.len() == earlier.len() && present.iter().all(is_as_before) {
        session
            .client
            .delete(Target::new("/configs").segment(&config))
            .await
            .ok()?;
    }
    Some(())
}

/// Whether an earlier state of its app uses this secret or config.
pub(crate) async fn needs(session: &Session, file: &File) -> bool {
    let Some(project) = file.spec.labels.get(ServiceSpec::STACK_LABEL) else {
        return false;
    };
    for config in configs(session, project).await.unwrap_or_default().values() {
        let point = read(session, config).await;
        if point.is_ok_and(|point| json!(point.services).to_string().contains(&file.id)) {
            return true;
        }
    }
    false
}

impl UndoArgs {
    /// Records the present state of an app, if it has copies. `services`: all of the app.
    pub(crate) async fn prepare(
        self,
        session: &mut Session,
        project: &str,
        services: &[Service],
        is_update: bool,
    ) -> Result<(), CliError> {
        if !services
            .iter()
            .any(|one| one.spec.copies().is_some() && !one.spec.is_per_zone())
            || self.no_snapshot
        {
            return Ok(());
        }
        if restoring::check_admin(session).await.is_err() {
            return session
                .out
                .note("warning: this change can't be undone, because only admins make snapshots");
        }
        session.out.note("Taking a snapshot of the app's data")?;
        match record(session, project, services).await {
            Ok(()) => session.out.note(&format!(
                "To go back to the present version and data later: shoal compose -p {project} undo"
            )),
            // Scripts for apps without this setting may be older than the option.
            Err(error) if is_update && services.iter().any(|one| one.spec.stays_together()) => {
                Err(CliError::failed(format!(
                    "can't take a snapshot: {error}\nNothing was changed. To update without one, add --no-snapshot"
                )))
            }
            Err(error) => session.out.note(&format!(
                "warning: this change can't be undone, because its snapshot has failed: {error}"
            )),
        }
    }
}

async fn record(
    session: &mut Session,
    project: &str,
    services: &[Service],
) -> Result<(), CliError> {
    let names = services.iter().map(|one| one.spec.name.clone()).collect();
    let mut point = Point {
        snapshots: snapshot::make(session, names, Purpose::Update).await?,
        taken_at: (session.now)().to_string(),
        services: services
            .iter()
            .map(|one| restoring::resumed(one.spec.json()))
            .collect(),
        objects: objects(session).await?,
        revision: Revisions::of(session, project).await?.newest(),
    };
    let specs = json!(point.services).to_string();
    point.objects.retain(|_, id| specs.contains(id.as_str()));
    let number = configs(session, project)
        .await?
        .pop_last()
        .map_or(1, |(last, _)| last.saturating_add(1));
    // The config of a stack is removed with it. That of a project outlives `down`, as the data does.
    let is_stack = !services
        .iter()
        .any(|one| one.spec.labels.contains_key(ServiceSpec::DIALECT_LABEL));
    let labels = [LABEL]
        .into_iter()
        .chain(is_stack.then_some(ServiceSpec::STACK_LABEL))
        .map(|label| (label.to_owned(), project.to_owned()));
    let spec = file::spec(
        &format!("{project}.undo-{number}"),
        labels,
        None,
        json!(point).to_string().as_bytes(),
    );
    session.client.post("/configs/create", Some(&spec)).await?;
    forget(session, project, UNDO_STEPS).await
}

async fn read(session: &Session, config: &str) -> Result<Point, CliError> {
    let found: Value = session
        .client
        .get(Target::new("/configs").segment(config))
        .await?;
    let json = BASE64
        .decode(found["Spec"]["Data"].as_str().unwrap_or_default())
        .unwrap_or_default();
    let unreadable = |error| {
        CliError::failed(format!(
            "config {config} with the earlier version can't be read: {error}"
        ))
    };
    let mut point: Point = serde_json::from_slice(&json).map_err(unreadable)?;
    let (mut specs, now) = (json!(point.services).to_string(), objects(session).await?);
    for (name, id) in &point.objects {
        // After `down` and `up`, a file that was `NAME.v2` is `NAME` again.
        let first = name
            .rsplit_once(".v")
            .filter(|(_, number)| number.parse::<u64>().is_ok());
        if let Some((new_name, new_id)) = now
            .get_key_value(name)
            .or_else(|| now.get_key_value(first?.0))
        {
            let [old, new] =
                [name, new_name].map(|path| format!("Name\":{}", json!(path.rsplit('/').next())));
            specs = specs.replace(id, new_id).replace(&old, &new);
        }
    }
    point.services = serde_json::from_str(&specs).map_err(unreadable)?;
    Ok(point)
}

async fn fetch_data(
    session: &mut Session,
    point: &Point,
) -> Result<Vec<restoring::Restore>, CliError> {
    let (all, mut restores) = (snapshot::all(session, None).await?, Vec::new());
    for made in &point.snapshots {
        let found = made
            .ids
            .iter()
            .filter_map(|id| snapshot::find(&all, id).ok())
            .min_by_key(|(_, one)| one.found.is_damaged);
        let found = found.ok_or_else(|| {
            CliError::failed(harmless(&format!(
                "no machine that is up has snapshot {}. Nothing was changed",
                made.ids.join(" or ")
            )))
        })?;
        let (restore, _) = snapshot::restore::plan(session, found, None, &point.services).await?;
        restores.push(restore);
    }
    restoring::fetch(session, &restores).await?;
    Ok(restores)
}

/// Takes an app back to its last recorded state. Nothing changes until all is checked and fetched.
pub(crate) async fn run(
    session: &mut Session,
    project: &str,
    has_agreed: bool,
    is_plan: bool,
) -> Result<(), CliError> {
    restoring::check_admin(session).await?;

    let (_, config) = configs(session, project).await?.pop_last().ok_or_else(|| {
        CliError::failed(format!(
            "{project} has no update to undo. Only updates of apps with copies can be undone"
        ))
    })?;
    let present = restoring::services_of(session, Some(project)).await;
    let present = present.map_err(|error| {
        CliError::failed(format!("{error}\nIf the app is down, type `up -d` first"))
    })?;
    let point = read(session, &config).await?;
    let (kept, added): (Vec<_>, Vec<_>) = present
        .iter()
        .filter(|one| one.spec.stack() == Some(project))
        .partition(|one| {
            one.spec.served_volume().is_some()
                || point
                    .services
                    .iter()
                    .any(|spec| spec["Name"] == one.spec.name)
        });
    let id_of = |spec: &Value| {
        kept.iter()
            .find(|one| spec["Name"] == one.spec.name)
            .map(|one| one.id.as_str())
    };
    let removals = added
        .iter()
        .map(|one| plan::planned_change(Some(&one.id), None));
    let changes = Vec::from_iter(
        removals.chain(
            point
                .services
                .iter()
                .map(|spec| plan::planned_change(id_of(spec), Some(spec))),
        ),
    );
    let age = harmless(&human::ago(&point.taken_at, (session.now)())).to_lowercase();
    if is_plan {
        session.out.note(&format!("warning: the app would get its data of {age}, and lack all later writes. The present data would be kept as a snapshot"))?;
        return plan::show(session, changes).await;
    }
    plan::check(session, changes).await?;
    session
        .out
        .note(&format!("Going back to the version and the data of {age}"))?;
    let is_recent = point
        .taken_at
        .parse()
        .is_ok_and(|at| (session.now)().duration_since(at) < ASK_AFTER);
    confirm(
        session,
        "The app will lack all later writes. Go on?",
        has_agreed || is_recent,
    )?;
    let restores = fetch_data(session, &point).await?;
    restoring::stop_all(
        session,
        &Vec::from_iter(added.iter().map(|one| one.spec.json().clone())),
    )
    .await?;
    for one in added {
        remove::part(
            session,
            "service",
            &one.id,
            &one.spec.name,
            Default::default(),
        )
        .await?;
    }
    // No task of the new version may see the old data.
    restoring::stop_all(session, &point.services).await?;
    restoring::replace_volumes(session, &restores, &point.services).await?;
    restoring::start(session, &restores, &point.services).await?;
    session
        .client
        .delete(Target::new("/configs").segment(&config))
        .await?;
    if let Some(revision) = &point.revision {
        Revisions::of(session, project)
            .await?
            .reinstate(session, revision)
            .await?;
    }
    session.out.note("The files in your folder and the image tags still name the newer version. Change them back before the next `up`")
}
