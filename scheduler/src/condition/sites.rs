//! The conditions of websites and floating addresses.

use super::{Cause, Condition, Subject};
use crate::{
    floating::AddressView,
    recovery::DataOverview,
    sites::{Answer, Health, SiteState},
    task::{ServiceId, TaskState},
    view::ClusterView,
};

#[must_use]
pub fn of_sites(
    view: &ClusterView,
    overview: &DataOverview,
    sites: &[SiteState],
) -> Vec<Condition> {
    let mut all = Vec::new();
    for site in sites {
        let Some((health, words)) = site.troubles.first().cloned() else {
            continue;
        };
        let (url, warning) = (site.url.clone(), Subject::SiteWarning(site.url.clone()));
        let is_planned =
            overview.planned.explains(view, site.service) || is_starting(view, site.service);
        if health != Health::Broken {
            all.push(
                Condition::new(warning, Cause::SiteAtRisk { url, words }).planned_if(is_planned),
            );
            continue;
        }
        let (subject, awaits_certificate) = (
            Subject::Site(url.clone()),
            site.certificate.is_none() && url.starts_with("https:"),
        );
        let cause = Cause::SiteBroken {
            url,
            words,
            awaits_certificate,
        };
        all.push(
            Condition::new(subject, cause).planned_if(is_planned && site.answer != Answer::Yes),
        );
        // A warning has not ended because it came true.
        all.push(Condition::new(warning, Cause::Unproven));
    }
    all
}

/// Whether a task is at its first start, as after a deployment.
fn is_starting(view: &ClusterView, service: ServiceId) -> bool {
    let mut own = (view.tasks.values()).filter(|task| task.report.service == service);
    own.any(|task| {
        task.node_is_alive && task.report.state < TaskState::Running && task.report.restarts == 0
    })
}

#[must_use]
pub fn of_addresses(addresses: &[AddressView]) -> Vec<Condition> {
    let free = addresses.iter().filter(|one| one.holders.is_empty());
    let conditions = free.map(|one| {
        let (zone, address) = (one.zone.clone(), one.address);
        let subject = Subject::Address(zone.clone(), address);
        let cause = (one.trouble.clone()).map(|why| Cause::AddressFree { zone, address, why });
        Condition::new(subject, cause.unwrap_or(Cause::Unproven))
    });
    conditions.collect()
}
