//! Runs the helper of an image, gives it the peer's orders, and tells the peer its state.

use std::{
    ffi::OsString,
    io,
    process::Stdio,
    time::{Duration, Instant},
};

use shoal_host::own_binary::OWN_BINARY;
use shoal_mirror::{Order, Place, Service, Status};
use shoal_scheduler::{mirror::Duty, recovery::Finding};
use tokio::{
    process::{Child, Command},
    time::timeout,
};

use super::Mirror;
use crate::{files, locked, machine::Machine};

pub(crate) const SUBCOMMAND: &str = "__mirror";
/// The time between two questions: just after a change, and otherwise.
const PACE: [Duration; 2] = [Duration::from_millis(40), Duration::from_millis(250)];
/// After a failure, no helper starts for the first time, and users see the failure for the second.
const AFTER_FAILURE: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(30)];
/// How often the disk is searched for replicas that were set aside.
const SEARCH_EVERY: Duration = Duration::from_secs(5);

/// Runs `shoal __mirror DISK RUN`. Returns only if an argument is missing.
pub(crate) fn become_helper(
    mut arguments: impl Iterator<Item = OsString>,
) -> Option<std::process::ExitCode> {
    let place = Place::new(arguments.next()?.into(), arguments.next()?.into());
    shoal_runtime::process::leave_agent();
    shoal_mirror::run(&place)
}

#[derive(Default)]
struct Supervisor {
    /// The helper, if this run of the agent has started it.
    child: Option<Child>,
    /// When the last helper failed, why, and whether that was its disk.
    failure: Option<(Instant, String, bool)>,
    on_disk: Option<(Instant, Status)>,
}

pub(super) async fn run(machine: &Machine, mirror: &Mirror) {
    let (mut supervisor, mut duty, mut told, mut changed_at) = (
        Supervisor::default(),
        mirror.duty.subscribe(),
        None,
        Instant::now(),
    );
    loop {
        if let Some(status) = supervisor.look(mirror).await {
            for (node, pieces) in status
                .repaired
                .iter()
                .filter(|one| !mirror.helper.borrow().repaired.contains(one))
            {
                tracing::error!(app = %mirror.name, node = %machine.name_of(*node), pieces, "a replica had damaged bytes, which the other two have replaced: check that machine's disk");
            }
            mirror
                .helper
                .send_if_modified(|last| std::mem::replace(last, status.clone()) != status);
        }
        let status = mirror.status();
        if told.replace(status.clone()).as_ref() != Some(&status) {
            changed_at = Instant::now();
            machine
                .tell(Finding::Image(mirror.name.clone(), Box::new(status)))
                .await;
        }
        if timeout(
            PACE[usize::from(changed_at.elapsed() > Duration::from_secs(1))],
            duty.changed(),
        )
        .await
        .is_ok()
        {
            changed_at = Instant::now();
        }
    }
}

/// `None`: the helper goes on as before.
fn order(mirror: &Mirror) -> Option<Order> {
    let (duty, term) = (
        mirror.duty.borrow().clone()?,
        mirror.helper.borrow().image.header.stamp.term,
    );
    let work = locked(&mirror.work);
    match duty {
        Duty::Serve(serving) => {
            let mut service = Service::default();
            service.claim = serving
                .claim
                .filter(|claim| !claim.starts_empty || work.size > 0);
            (service.stored, service.replicas, service.patience) =
                (serving.stored.stamp, serving.replicas, serving.patience);
            (service.volumes, service.size) = (
                work.listing
                    .clone()
                    .filter(|(of, _)| *of == term)
                    .map(|(_, volumes)| volumes),
                work.size,
            );
            Some(Order::Serve(Box::new(service)))
        }
        Duty::Abort => Some(Order::Abort),
        _ if !work.attached.is_empty() => None,
        Duty::Remove {
            header,
            is_abandoned,
        } => Some(Order::Remove {
            header,
            is_abandoned,
        }),
        _ => Some(Order::Follow),
    }
}

impl Supervisor {
    /// `None`: the helper runs, but has not answered.
    async fn look(&mut self, mirror: &Mirror) -> Option<Status> {
        let (place, order) = (mirror.place.clone(), order(mirror));
        let is_wanted = matches!(order, Some(Order::Serve(_)))
            || locked(&mirror.work)
                .called_at
                .is_some_and(|at| at.elapsed() < Duration::from_secs(1));
        let answer = match files::blocking(move || place.ask(order.as_ref())).await {
            Ok(status) => Some(status),
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused
                ) =>
            {
                None
            }
            Err(_) => return None,
        };
        if answer.is_none()
            || self
                .on_disk
                .as_ref()
                .is_none_or(|(at, _)| at.elapsed() > SEARCH_EVERY)
        {
            let place = mirror.place.clone();
            let (status, has_image) =
                files::blocking(move || Ok((place.status_on_disk(), place.has_image())))
                    .await
                    .ok()?;
            self.on_disk = Some((Instant::now(), status));
            if answer.is_none() {
                self.restart(mirror, is_wanted || has_image);
            }
        }
        let on_disk = self.on_disk.clone()?.1;
        let mut status = answer.unwrap_or_else(|| on_disk.clone());
        status.image.set_aside = on_disk.image.set_aside;
        self.failure
            .take_if(|(at, ..)| at.elapsed() > AFTER_FAILURE[1] || status.is_mounted);
        if let Some((_, words, is_of_disk)) = &self.failure {
            (status.image.trouble, status.image.is_broken) = (Some(words.clone()), *is_of_disk);
        }
        Some(status)
    }

    fn restart(&mut self, mirror: &Mirror, is_needed: bool) {
        if let Some((error, is_of_disk)) = mirror.place.take_last_words() {
            if self
                .failure
                .as_ref()
                .is_none_or(|(_, before, _)| *before != error)
            {
                tracing::warn!(app = %mirror.name, %error, "the helper for mirrored volumes has failed on this machine");
            }
            self.failure = Some((Instant::now(), error, is_of_disk));
        }
        self.child
            .take_if(|child| !matches!(child.try_wait(), Ok(None)));
        if is_needed
            && self.child.is_none()
            && self
                .failure
                .as_ref()
                .is_none_or(|(at, ..)| at.elapsed() > AFTER_FAILURE[0])
        {
            let mut command = Command::new(OWN_BINARY);
            command
                .arg0("shoal")
                .arg(SUBCOMMAND)
                .args(&mirror.folders)
                .current_dir("/")
                .env("MALLOC_ARENA_MAX", "1");
            match command
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
            {
                Ok(child) => self.child = Some(child),
                Err(error) => {
                    self.failure = Some((
                        Instant::now(),
                        format!("the helper can't start: {error}"),
                        false,
                    ))
                }
            }
        }
    }
}
