//! Gives containers their shared volumes, and turns the task of a volume's own service into its server.

use std::{collections::HashMap, time::Duration};

use bollard::models::{self, MountVolumeOptions, MountVolumeOptionsDriverConfig};
use shoal_scheduler::spec::ServiceSpec;
use tokio::time::{sleep, timeout};

use super::{config::Container, creating::NoContainer, watcher::Watcher};
use crate::runtime::{
    sharing::{mount::Mounts, server},
    wish::Wish,
};

/// How long a new task waits for a shared volume.
const WAIT_MAX: Duration = Duration::from_secs(90);
/// The label of the engine's volumes that lead to a mount. Its value is the name of the shared volume.
pub(crate) const MOUNT_LABEL: &str = "shoal.mount-of";

impl Watcher {
    /// Completes a container that serves a shared volume, or that uses any. Waits until these are available.
    pub(super) async fn share_volumes(&mut self, made: &mut Container) -> Result<(), NoContainer> {
        let spec = self.launch.spec.clone();
        let mounts = Mounts::of(&self.shared.owner);
        if spec.served_volume().is_some() {
            return make_server(made, &self.launch.node_name, &mounts)
                .map_err(NoContainer::Refused);
        }
        let of_engine = made
            .body
            .host_config
            .iter_mut()
            .flat_map(|host| &mut host.mounts)
            .flatten();
        // The engine's mounts are in the same order as those of the spec.
        let all = spec.container().mounts.iter().zip(of_engine);
        let shared: Vec<_> = all.filter(|(mount, _)| mount.is_shared()).collect();
        for (mount, of_engine) in shared {
            let (name, node) = (&mount.source, &self.launch.node_name);
            tokio::select! {
                mounted = mount_volume(&mounts, name) => mounted.map_err(|why| {
                    NoContainer::Refused(format!("{node} can't mount the shared volume {name}: {why}"))
                })?,
                _ = self.wishes.wait_for(|wish| *wish > Wish::Run) => return Err(NoContainer::Unwanted),
            }
            let device = mounts.files(name).display().to_string();
            let options = [("type", "none"), ("o", "bind"), ("device", &device)];
            of_engine.source = Some(Mounts::name_on_engine(name));
            of_engine.volume_options = Some(MountVolumeOptions {
                labels: Some(HashMap::from([(MOUNT_LABEL.to_owned(), name.clone())])),
                driver_config: Some(MountVolumeOptionsDriverConfig {
                    name: Some("local".to_owned()),
                    options: Some(
                        options
                            .map(|(key, value)| (key.to_owned(), value.to_owned()))
                            .into(),
                    ),
                }),
                ..of_engine.volume_options.take().unwrap_or_default()
            });
        }
        Ok(())
    }
}

/// Mounts a volume, and waits until its server answers.
async fn mount_volume(mounts: &Mounts, name: &str) -> Result<(), String> {
    let available = async {
        loop {
            let (mounts, name) = (mounts.clone(), name.to_owned());
            let checked = tokio::task::spawn_blocking(move || {
                mounts.mount(&name).map(|()| mounts.answers(&name))
            });
            if checked.await.map_err(|error| error.to_string())?? {
                return Ok(());
            }
            sleep(Duration::from_millis(500)).await;
        }
    };
    let server = ServiceSpec::server_of(name);
    let late =
        |_| format!("the machine that has it does not answer: see shoal service ps {server}");
    timeout(WAIT_MAX, available).await.map_err(late)?
}

fn make_server(made: &mut Container, node: &str, mounts: &Mounts) -> Result<(), String> {
    let needs = server::needs(node, mounts)?;
    made.body.working_dir = Some(server::FOLDER.to_owned());
    made.body.entrypoint = Some(needs.command);
    let host = made.body.host_config.get_or_insert_default();
    host.network_mode = Some("none".to_owned());
    host.readonly_rootfs = Some(true);
    host.tmpfs = Some([(server::FOLDER.to_owned(), "size=64k".to_owned())].into());
    host.cap_drop = Some(vec!["ALL".to_owned()]);
    host.cap_add = Some(server::CAPABILITIES.map(str::to_owned).into());
    host.security_opt = Some(vec!["no-new-privileges".to_owned()]);
    let mounts = needs
        .mounts
        .into_iter()
        .map(|(source, target)| models::Mount {
            source: Some(source),
            target: Some(target),
            typ: Some(models::MountType::BIND),
            read_only: Some(true),
            ..models::Mount::default()
        });
    host.mounts.get_or_insert_default().extend(mounts);
    Ok(())
}
