//! The sentence for the end of an alarm.

use std::collections::BTreeSet;

use shoal_api_types::protection::schedule_secret;
use shoal_membership::NodeId;
use shoal_scheduler::{
    condition::Subject,
    task::ServiceId,
    view::{ClusterView, ServiceView},
};
use shoal_storage::apps_returning_to;

use super::{failures::node_name, words::listed};

/// `old` is the sentence of its beginning.
pub(super) fn sentence(view: &ClusterView, subject: &Subject, old: &str) -> String {
    recovery(view, subject)
        .unwrap_or_else(|| format!("Over, because it was removed or stopped: {old}"))
}

/// Announces the return of apps to a machine that is back. `were_back`: those that have been on it since.
pub(crate) fn move_back(
    view: &ClusterView,
    node: NodeId,
    were_back: &BTreeSet<String>,
) -> Option<String> {
    let (mut apps, name) = (apps_returning_to(view, node), node_name(view, node));
    apps.retain(|app| !were_back.contains(*app));
    (!apps.is_empty()).then(|| {
        format!(
            "these apps soon restart once, to move back to {name}, unless you have moved them or changed their folders: {}",
            listed(apps)
        )
    })
}

/// `None`: the subject is gone.
fn recovery(view: &ClusterView, subject: &Subject) -> Option<String> {
    let node = |id: &str| {
        let node = view.nodes.get(&id.parse().ok()?)?;
        (!node.has_left).then_some(&node.hostname)
    };
    let gets_copies = |slot: &str| service(view, slot.rsplit_once('.')?.0)?.spec.copies();
    match subject {
        Subject::Node(id) => {
            let name = node(id)?;
            Some(match move_back(view, id.parse().ok()?, &BTreeSet::new()) {
                Some(words) => format!("{name} is back, and {words}"),
                None => format!("{name} is back"),
            })
        }
        Subject::Engine(id) => node(id).map(|name| format!("{name} can run containers again")),
        Subject::Disk(id) => node(id).map(|name| format!("The disk of {name} is fine again")),
        Subject::State => {
            Some("No machine that is up disagrees on the cluster's state any more".to_owned())
        }
        Subject::OtherWriter(id) => (view.services.get(id)).map(|one| {
            format!(
                "No other container writes to the data of {} any more",
                one.spec.name
            )
        }),
        Subject::Service(id) => of_service(view, *id),
        Subject::Address(zone, address) => (view.spec.floating_addresses(zone).contains(address))
            .then(|| format!("A machine holds {address} again")),
        Subject::Site(url) => is_served(view, url).then(|| format!("{url} works again")),
        Subject::SiteWarning(url) => {
            is_served(view, url).then(|| format!("{url} no longer needs attention"))
        }
        Subject::Copies(slot) => {
            gets_copies(slot).map(|_| format!("The copies of {slot} are good again"))
        }
        Subject::CopyDamage(slot) => {
            gets_copies(slot).map(|_| format!("No copy of {slot} is damaged any more"))
        }
        Subject::Room(slot) => {
            gets_copies(slot).map(|_| format!("Another machine has room for {slot} again"))
        }
        Subject::Drill(slot) => gets_copies(slot).map(|_| format!("{slot} has passed its drill")),
        Subject::Image(name) => {
            service(view, name).map(|_| format!("The image of {name} has its copies"))
        }
        Subject::Backups => schedule_secret(view).map(|_| "Backups work again".to_owned()),
        Subject::BackupDamage => Some("No app depends on a damaged backup any more".to_owned()),
        Subject::BackupDrill(app) => (view.services.keys())
            .any(|id| view.app_of(*id) == Some(app))
            .then(|| format!("The backup of {app} has passed its drill")),
        Subject::Restore(..) => None,
    }
}

fn service<'a>(view: &'a ClusterView, name: &str) -> Option<&'a ServiceView> {
    view.services.values().find(|one| one.spec.name == name)
}

fn of_service(view: &ClusterView, id: ServiceId) -> Option<String> {
    let service = view.services.get(&id)?;
    let own = (view.tasks.values().map(|task| &task.report)).filter(|task| task.service == id);
    let name = &service.spec.name;
    if service.job.is_some() {
        return Some(format!("{name} no longer fails"));
    }
    if service.desired_tasks == 0 || own.clone().any(|task| task.is_halted()) {
        return None;
    }
    Some(match own.clone().all(|task| task.state.is_terminal()) {
        true => format!("{name} no longer fails"),
        false => format!("{name} runs again"),
    })
}

fn is_served(view: &ClusterView, url: &str) -> bool {
    let running = view.services.values().filter(|one| one.desired_tasks > 0);
    running.flat_map(|one| one.spec.sites()).any(|site| {
        url.ends_with(&format!(
            "://{}{}",
            site.host,
            site.path.trim_end_matches('/')
        ))
    })
}
