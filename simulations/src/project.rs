//! The orders that the command line gives about a Compose project with copies. It has a database, and a web server that
//! depends on it. Each has a volume.

use serde_json::{Value, json};
use shoal_membership::NodeId;
use shoal_scheduler::{
    app::{self, OperationKind, Part, Protection},
    order::{AppOptions, AppOrder, Command, Order},
    peer::Peer,
    recovery::{CopiedData, Recovery, Refusal},
    spec::{Folder, ServiceSpec},
    task::Slot,
    view::ClusterView,
    volume::saved_volumes,
};

const IMAGE: &str = "project:latest";

/// A project with this name.
#[derive(Clone, Copy, Debug)]
pub struct Project(pub &'static str);

/// The release that a spec of a project runs.
#[must_use]
pub fn release_of(spec: &ServiceSpec) -> Option<u64> {
    spec.container()
        .env
        .first()
        .filter(|_| spec.container().image == IMAGE)?
        .strip_prefix("RELEASE=")?
        .parse()
        .ok()
}

fn put(view: &ClusterView, spec: &Value) -> Order {
    let spec_json = spec.to_string();
    match view
        .services
        .values()
        .find(|one| spec["Name"] == one.spec.name)
    {
        Some(known) => Order::UpdateService {
            service: known.id,
            version: known.version,
            spec_json: Some(spec_json),
        },
        None => Order::CreateService { spec_json },
    }
}

impl Project {
    fn order(self, changes: Vec<Order>, options: AppOptions) -> Command {
        Command::App(Box::new(AppOrder {
            app: self.0.to_owned(),
            changes,
            options,
        }))
    }

    /// `compose up -d --copies 2`, perhaps with `--copy-every`.
    pub fn up(self, peer: &mut Peer, release: u64, every: Option<&str>) -> Command {
        self.deploy(peer, release, every, None)
    }

    /// The same for a project whose web server has a folder on the first machine.
    pub fn up_with_folder(self, peer: &mut Peer) -> Command {
        let view = peer.view();
        let first = view.nodes.values().find(|node| node.facts.hostname == "n1");
        self.deploy(peer, 1, None, first.map(|node| node.id))
    }

    fn deploy(
        self,
        peer: &mut Peer,
        release: u64,
        every: Option<&str>,
        owner: Option<NodeId>,
    ) -> Command {
        let given = [("copies", "2"), (Protection::TOGETHER, "true")]
            .into_iter()
            .chain(Some("every").zip(every));
        let (view, wish) = (
            peer.view(),
            Protection(
                given
                    .map(|(name, value)| (name.to_owned(), value.to_owned()))
                    .collect(),
            ),
        );
        let mut labels = json!(wish.labels(true));
        labels[ServiceSpec::STACK_LABEL] = json!(self.0);
        if view.nodes.values().filter(|node| !node.is_demoted).count() < 3 {
            labels["shoal.restore_after"] = json!("never");
        }
        let deployed = view
            .services
            .values()
            .find(|one| app::name_of(&one.spec) == Some(self.0));
        let home = deployed
            .and_then(|one| one.spec.first_home())
            .or(owner)
            .unwrap_or(view.this_node);
        let [db, mut web] = ["db", "web"].map(|name| {
let name = format!("{}_{name}", self.0);
let mount = json!({"Type": "volume", "Source": name, "Target": "/data", "VolumeOptions": {"Labels": labels}});
json!({
                "Name": name,
                "Labels": {ServiceSpec::STACK_LABEL: self.0, ServiceSpec::DIALECT_LABEL: "compose", ServiceSpec::CONTAINER_NAME_LABEL: "", ServiceSpec::FIRST_HOME_LABEL: home.to_string()},
                "TaskTemplate": {"Placement": {"Constraints": ["node.feature==compose"]}, "ContainerSpec": {"Image": IMAGE, "Command": ["serve"], "Env": [format!("RELEASE={release}")], "Mounts": [mount]}},
                "Mode": {"Replicated": {"Replicas": 1}},
                "UpdateConfig": {"Parallelism": 1, "FailureAction": "continue"},
            })
});
        web["Labels"][ServiceSpec::DEPENDS_LABEL] = json!("db:optional");
        if let Some(owner) = owner {
            let folder = Folder {
                path: format!("/srv/{}/uploads", self.0),
                node: owner.to_string(),
                anchor: format!("{}{}_web", Folder::ANCHORS, self.0),
                moves: true,
            };
            web["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Target"] = json!(folder.anchor);
            web["Labels"][ServiceSpec::EXTRAS_LABEL] =
                json!(json!({"Folders": [folder]}).to_string());
        }
        let mut options = AppOptions::default();
        options.protection = Some(wish);
        self.order(vec![put(&view, &db), put(&view, &web)], options)
    }

    /// `service update` of the database. `None`: the project is down.
    pub fn update(self, peer: &mut Peer, release: u64) -> Option<Command> {
        let (view, name) = (peer.view(), format!("{}_db", self.0));
        let mut spec: Value = view
            .services
            .values()
            .find(|one| one.spec.name == name)?
            .spec_json
            .parse()
            .ok()?;
        spec["TaskTemplate"]["ContainerSpec"]["Env"] = json!([format!("RELEASE={release}")]);
        Some(put(&view, &spec).into())
    }

    /// `compose down`.
    pub fn down(self, peer: &mut Peer) -> Command {
        let view = peer.view();
        let own = view
            .services
            .values()
            .filter(|one| app::name_of(&one.spec) == Some(self.0));
        self.order(
            own.map(|one| Order::RemoveService { service: one.id })
                .collect(),
            AppOptions::of(OperationKind::Down),
        )
    }

    /// `compose undo`. `None`: there is no earlier version.
    pub fn undo(self, peer: &mut Peer) -> Option<Command> {
        let (view, mut options) = (peer.view(), AppOptions::of(OperationKind::Undo));
        let version = peer.apps().get(self.0)?.versions.last()?;
        options.version = version.number;
        let changes = version
            .specs
            .iter()
            .map(|json| Some(put(&view, &json.parse().ok()?)));
        Some(self.order(changes.collect::<Option<_>>()?, options))
    }

    /// `recover` if the data's machine has failed, and otherwise `snapshot restore` of a copy. `None`: it has no copy, or
    /// the command would need `--force`.
    pub fn restore(self, peer: &mut Peer) -> Option<Command> {
        let all = self.copied(peer);
        let data = (all.first()).filter(|one| !one.may_still_run && !one.lacks_voters)?;
        self.restore_of(&peer.view(), data, None)
    }

    /// `recover`.
    pub(crate) fn recover(self, peer: &mut Peer, force: bool) -> Result<Vec<Command>, Refusal> {
        let (view, all) = (peer.view(), self.copied(peer));
        let recovery = Recovery::of(&all, force)?;
        let restores = all.iter().filter_map(|data| {
            let (id, _) = data.wanted_restore()?;
            self.restore_of(&view, data, Some(&id))
        });
        let voters = (recovery.starts_voters).then(|| Order::StartVoters { force: true }.into());
        Ok(restores.chain(voters).collect())
    }

    fn copied(self, peer: &mut Peer) -> Vec<CopiedData> {
        let (view, mut overview) = (peer.view(), peer.data_overview());
        overview.retain(|id| view.app_of(*id) == Some(self.0));
        overview.copied
    }

    /// `id`: that of the copy, if it matters.
    fn restore_of(
        self,
        view: &ClusterView,
        data: &CopiedData,
        id: Option<&str>,
    ) -> Option<Command> {
        let copy = view
            .copies
            .iter()
            .filter(|one| data.services.contains(&one.service))
            .flat_map(|one| &one.kept)
            .find(|one| id.is_none_or(|id| one.id == id))?;
        let (mut part, mut options) = (Part::default(), AppOptions::of(OperationKind::Restore));
        for spec in data.services.iter().map(|id| &view.services[id].spec) {
            part.slots.push((spec.name.clone(), Some(1)));
            part.volumes
                .extend(saved_volumes(spec, Slot::Number(1), ""));
        }
        part.node = data
            .standby
            .clone()
            .filter(|_| data.restorable.is_some())
            .unwrap_or(data.home.clone());
        (part.ids, part.copies) = (
            vec![copy.id.clone()],
            [(copy.node.to_string(), copy.id.clone())].into(),
        );
        options.parts.push(part);
        Some(self.order(Vec::new(), options))
    }

    /// `app cancel`.
    #[must_use]
    pub fn cancel(self, force: bool) -> Command {
        Command::Cancel {
            app: self.0.to_owned(),
            force,
        }
    }
}
