//! One side of the comparison: Shoal or Docker Compose, with its machines and the clients of its apps.

use std::{net::Ipv4Addr, time::Duration};

use crate::{
    apps::{App, SHARING, Use},
    client::Client,
    form::Form,
};

/// An app is down if it has been silent for this time.
const SILENCE_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Side {
    pub(crate) name: &'static str,
    pub(crate) machines: &'static [usize],
    pub(crate) clients: [Client; 12],
}

impl Side {
    pub(crate) fn start(
        name: &'static str,
        machines: &'static [usize],
        host: Ipv4Addr,
        form: Form,
    ) -> Self {
        let clients = App::all(form).map(|app| Client::start(app, host));
        Self {
            name,
            machines,
            clients,
        }
    }

    pub(crate) fn client(&self, app: &str) -> &Client {
        self.clients.iter().find(|one| one.app.name == app).unwrap()
    }

    /// The apps that don't answer now.
    pub(crate) fn down(&self) -> Vec<&'static str> {
        let silent = self
            .clients
            .iter()
            .filter(|one| !one.has_answered(SILENCE_MAX));
        silent.map(|one| one.app.name).collect()
    }

    /// The number of newly lost writes, in words. The losses of an app that is down count when it is back.
    pub(crate) fn count_losses(&self) -> String {
        let down = self.down();
        let writers = self
            .clients
            .iter()
            .filter(|one| one.app.usage == Use::Writes);
        let (mut sum, mut unread) = (None, 0);
        for client in writers {
            let app = client.app.name;
            match (!down.contains(&app))
                .then(|| client.count_losses())
                .flatten()
            {
                Some(lost) => {
                    *sum.get_or_insert(0) += lost;
                    if lost > 0 {
                        eprintln!("  {}: {app} has lost {lost} writes", self.name);
                    }
                }
                None => unread += 1,
            }
        }
        match (sum, unread) {
            (None, _) => "unknown".to_owned(),
            (Some(sum), 0) => sum.to_string(),
            (Some(sum), _) => format!("{sum}; unknown for {unread} of the apps"),
        }
    }

    /// Whether both apps with the shared folder answer, but one lacks what the other has written.
    pub(crate) fn is_folder_split(&self) -> bool {
        if self.down().iter().any(|app| SHARING.contains(app)) {
            return false;
        }
        let [written, seen] = SHARING.map(|app| self.client(app).list());
        written
            .zip(seen)
            .is_some_and(|(written, seen)| !written.is_subset(&seen))
    }
}
