//! Waits until a client starts the container of a [single command](shoal_scheduler::spec::Extras::is_one_off).

use std::time::Duration;

use bollard::models::ContainerStateStatusEnum;
use shoal_host::wall_time;
use tokio::time::{Instant, sleep};

use super::{
    creating::NoContainer,
    watcher::{RETRY_MAX, Watcher},
};
use crate::{Change, Live, wish::Wish};

/// After this time, the client counts as gone.
const START_TIME_MAX: Duration = Duration::from_secs(120);

impl Watcher {
    pub(super) async fn await_client(&mut self, container: &str) -> Result<(), NoContainer> {
        self.tell(Change::Starting(Live {
            container: container.to_owned(),
            since: wall_time::now(),
            ..Live::default()
        }));
        let began = Instant::now();
        loop {
            let found = self
                .engine()
                .await?
                .inspect_container(container, None)
                .await;
            let status = found.ok().and_then(|found| found.state?.status);
            if status.is_some_and(|status| status != ContainerStateStatusEnum::CREATED) {
                return Ok(());
            }
            if began.elapsed() > START_TIME_MAX {
                return Err(NoContainer::Failed(
                    "no client has started the command".to_owned(),
                ));
            }
            tokio::select! {
                () = self.look.notified() => {}
                () = sleep(RETRY_MAX) => {}
                _ = self.wishes.wait_for(|wish| *wish > Wish::Run) => {}
            }
        }
    }
}
