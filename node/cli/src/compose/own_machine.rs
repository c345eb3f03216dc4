//! Finds the machine with an app's folder, on which Docker Compose would go on with the app, and gives it the app's images.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use shoal_api_types::jobs::DataJob;
use shoal_client::error::CliError;
use shoal_compose::volume_name;
use shoal_scheduler::spec::Folder;

use super::{
    cluster::{Cluster, Deployed},
    project::{Project, key},
};
use crate::{restoring::job, session::Session};

/// The id of that machine.
pub(super) fn of(project: Option<&Project>, services: &[Deployed], cluster: &Cluster) -> String {
    let folders = Vec::from_iter(services.iter().flat_map(|one| one.spec.extras().folders));
    let is_here = project.is_some_and(|one| !one.is_stored()) && cluster.is_local;
    // In a checkout on another machine, `./data` still means the folder of the first one.
    let of_data = folders.iter().filter(|folder| {
        !is_here || (folder.moves && folders.iter().all(|other| other.node != cluster.me))
    });
    let candidates = of_data
        .clone()
        .filter(|folder| project.is_some_and(|one| is_inside(folder, one)))
        .map(|folder| folder.node.clone())
        .chain(project.map(|one| one.files.borrow().node.clone()))
        .chain(of_data.map(|folder| folder.node.clone()))
        .chain(is_here.then(|| cluster.me.clone()))
        .chain(
            services
                .iter()
                .filter_map(|one| Some(one.spec.first_home()?.to_string())),
        );
    let mut members = candidates.filter(|id| cluster.node(id).is_some());
    members.next().unwrap_or_else(|| cluster.me.clone())
}

/// The folder in which the app's relative paths have their data, whichever copy of its files the user has chosen.
pub(super) fn folder_of_data(app: &str, services: &[Deployed]) -> Option<PathBuf> {
    let mut all = services.iter().flat_map(Deployed::folders);
    all.find_map(|(anchor, folder)| base_of(app, anchor, Path::new(&folder.path)))
}

/// The name of an anchor comes from its path below the project's folder.
fn base_of(app: &str, anchor: &str, path: &Path) -> Option<PathBuf> {
    let anchor = anchor.strip_suffix(Folder::FIXED).unwrap_or(anchor);
    let is_base = |base: &&Path| volume_name(app, &key(base, path).to_string_lossy()) == anchor;
    path.ancestors().find(is_base).map(Path::to_owned)
}

fn is_inside(folder: &Folder, project: &Project) -> bool {
    Path::new(&folder.path).starts_with(project.folder())
}

/// The name of a service's image in its file.
pub(super) fn image_of<'a>(service: &'a Deployed, project: Option<&'a Project>) -> &'a str {
    let pinned = &service.spec.container().image;
    let origin = project.and_then(|one| one.loaded.origins.get(&service.name));
    match origin.filter(|one| one.image == *pinned) {
        Some(_) => pinned,
        None => pinned.split_once('@').map_or(pinned, |(name, _)| name),
    }
}

/// Lets the names of the images stand for the app's versions on a machine. Updates change only the digests of services.
pub(super) async fn name_images(
    session: &Session,
    (app, project): (&str, Option<&Project>),
    services: &[Deployed],
    node: &str,
) -> Result<(), CliError> {
    let with_images = services.iter().filter(|one| {
        !one.spec.is_one_off()
            && !one.spec.container().is_process()
            && one.spec.served_volume().is_none()
    });
    for (image, id) in
        BTreeMap::from_iter(with_images.map(|one| (image_of(one, project), one.id())))
    {
        let naming = DataJob::NameImage {
            app: app.to_owned(),
            service: id.parse().ok(),
            image: image.to_owned(),
        };
        let named = job::<()>(session, Some(node), &naming).await;
        named.map_err(|error| {
            CliError::failed(format!(
                "can't give the name {image} to the version that {app} runs: {error}"
            ))
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_relative_path_tells_the_folder_of_its_project() {
        let base = |anchor: String| base_of("shop", &anchor, Path::new("/srv/shop/db/data"));
        let relative = volume_name("shop", "db/data");
        assert_eq!(base(relative.clone()), Some("/srv/shop".into()));
        assert_eq!(base(relative + Folder::FIXED), Some("/srv/shop".into()));
        assert_eq!(base(volume_name("shop", "/srv/shop/db/data")), None);
    }
}
