//! Sends small files to all machines with the stack, as secrets whose values are [bundles](shoal_api_types::bundle).

use std::path::Path;

use serde_json::json;
use shoal_api_types::{apps::edit::MountSource, bundle};
use shoal_client::error::CliError;
use shoal_compose::volume_name;
use shoal_scheduler::spec::{FileReference, Mount, MountType, ServiceSpec};

use super::{
    cluster::Deployed,
    draft::{Draft, MOUNTS, SECRETS},
    project::{Project, key},
};
use crate::{
    FilePlan,
    session::Session,
    stack::{constraints_of, in_memory},
};

/// Replaces a bind mount by a secret with its files. Returns false if the files can't travel.
pub(super) fn replace(
    project: &Project,
    mount: &Mount,
    draft: &mut Draft,
    files: &mut Vec<FilePlan>,
) -> Result<bool, CliError> {
    let source = Path::new(&mount.source);
    let Ok(relative) = source.strip_prefix(project.folder()) else {
        return Ok(false);
    };
    let is_inside = || {
        source.canonicalize().is_ok_and(|real| {
            project
                .folder()
                .canonicalize()
                .is_ok_and(|top| real.starts_with(top))
        })
    };
    let value = (project.is_stored() || is_inside())
        .then(|| project.bundle(source))
        .flatten();
    // Without a value, the secret that the cluster has stays.
    if value.is_none() && !project.has_left_out(source) {
        return Ok(false);
    }
    project.travelling.borrow_mut().insert(
        (draft.name.clone(), mount.target.clone()),
        relative.to_owned(),
    );
    let name = volume_name(
        &format!("{:.28}", project.name()),
        &format!("{}/{}", project.name(), relative.display()),
    );
    draft.change(MOUNTS, |mounts| {
        mounts.retain(|one| one["Target"] != mount.target)
    });
    draft.change(SECRETS, |secrets| {
        let file = json!({"Name": mount.target, "UID": "0", "GID": "0", "Mode": 0o400});
        let reference = json!({"File": file, "SecretID": "", "SecretName": name});
        match secrets
            .iter_mut()
            .find(|one| one["File"]["Name"] == mount.target)
        {
            Some(earlier) => *earlier = reference,
            None => secrets.push(reference),
        }
    });
    draft.extras.bundles.insert(mount.target.clone());
    if files.iter().all(|file| file.name != name) {
        files.push(FilePlan {
            is_secret: true,
            name,
            file: value
                .as_deref()
                .map(in_memory)
                .transpose()
                .map_err(CliError::Failed)?,
            labels: vec![(
                ServiceSpec::STACK_LABEL.to_owned(),
                project.name().to_owned(),
            )],
            template_driver: String::new(),
        });
    }
    Ok(true)
}

/// Gives a deployed service the present contents of the files that travel with it.
pub(super) fn refresh(
    project: &Project,
    draft: &mut Draft,
    files: &mut Vec<FilePlan>,
) -> Result<(), CliError> {
    let written = project
        .loaded
        .project
        .services
        .iter()
        .find(|one| draft.json["Name"] == one.name);
    let written: ServiceSpec = written
        .and_then(|one| serde_json::from_value(one.spec.clone()).ok())
        .unwrap_or_default();
    for mount in written
        .container()
        .mounts
        .iter()
        .filter(|mount| mount.kind == MountType::Bind)
    {
        if draft.extras.bundles.contains(&mount.target) && !replace(project, mount, draft, files)? {
            return Err(CliError::failed(format!(
                "{} is missing, or can no longer travel with the app: use shoal compose up -d",
                mount.source
            )));
        }
    }
    Ok(())
}

/// Lets the agent watch the sources of the mounts that travel, so that edits reach the containers. It must run on this machine.
pub(super) async fn watch(session: &Session, project: &Project) -> Result<(), CliError> {
    let (paths, mut sources) = (project.travelling.borrow().clone(), Vec::new());
    if paths.is_empty() || project.is_stored() {
        return Ok(());
    }
    for service in Deployed::named(session, project.name(), &[]).await? {
        for secret in &service.spec.container().secrets {
            if let Some(path) = secret
                .file()
                .and_then(|file| paths.get(&(service.name.clone(), file.name.clone())))
                && let Ok(real_path) = project.folder().join(path).canonicalize()
            {
                let mut source = MountSource::default();
                (source.project, source.secret) =
                    (project.name().to_owned(), secret.secret_id.clone());
                (source.path, source.real_path) = (path.clone(), real_path);
                sources.extend((!sources.contains(&source)).then_some(source));
            }
        }
    }
    // An older agent refuses, and so does any if the user is no admin.
    session
        .client
        .try_post(
            "/shoal/v1/edits",
            serde_json::to_value(sources).ok().as_ref(),
        )
        .await
        .map(drop)
}

/// Adds the file of a secret or config to the project's, or takes it from there. Returns its bundle if it is empty or a
/// folder. Compose allows both.
fn read(project: &Project, file: &mut FilePlan) -> Result<Option<Vec<u8>>, CliError> {
    if let Some(value) = project
        .loaded
        .values
        .get(&(file.is_secret, file.name.clone()))
    {
        return Ok(value.is_empty().then(bundle::empty_file));
    }
    let Some(path) = file.file.clone() else {
        return Ok(None);
    };
    let packed = if path == Path::new("/dev/null") {
        Some(bundle::empty_file())
    } else {
        project.bundle(&path)
    };
    match packed
        .as_ref()
        .and_then(|packed| bundle::contents(packed).ok()?.remove(Path::new("")))
    {
        Some(None) => return Ok(packed),
        Some(Some(value)) if value.is_empty() => return Ok(Some(bundle::empty_file())),
        Some(Some(value)) => file.file = Some(in_memory(&value).map_err(CliError::Failed)?),
        None if !project.is_stored() => drop(
            project
                .files
                .borrow_mut()
                .left_out
                .insert(key(project.folder(), &path)),
        ),
        None if project.has_left_out(&path) => file.file = None,
        None => {
            return Err(CliError::failed(format!(
                "{} is not among the files that the cluster keeps. Type `up` in a folder that has it",
                path.display()
            )));
        }
    }
    Ok(None)
}

/// Reads the secrets and configs.
pub(super) fn read_all(
    project: &Project,
    drafts: &mut [Draft],
    files: &mut [FilePlan],
) -> Result<(), CliError> {
    for file in files {
        let (path, value) = (file.file.clone(), read(project, file)?);
        // Machines that the constraints exclude could open the stored files.
        let is_confined = file.is_secret && constraints_of(&project.loaded, &file.name).is_some();
        if let Some(path) = path.filter(|_| is_confined) {
            let (mut stored, path) = (project.files.borrow_mut(), key(project.folder(), &path));
            // An empty file or a folder needs its bundle.
            if value.is_none() && stored.bundles.remove(&path).is_some() {
                stored.left_out.insert(path);
            }
        }
        let Some(value) = value else {
            continue;
        };
        file.file = Some(in_memory(&value).map_err(CliError::Failed)?);
        for draft in &mut *drafts {
            let container = draft.spec().task_template.container_spec;
            draft.extras.bundles.extend(match file.is_secret {
                true => targets(&container.secrets, &file.name, "/run/secrets"),
                false => targets(&container.configs, &file.name, "/"),
            });
        }
    }
    Ok(())
}

fn targets(references: &[impl FileReference], name: &str, folder: &str) -> Vec<String> {
    let files = references
        .iter()
        .filter(|one| one.name() == name)
        .filter_map(FileReference::file);
    files
        .map(|file| Path::new(folder).join(&file.name).display().to_string())
        .collect()
}
