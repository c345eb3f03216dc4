//! Says whether each website works: whether a task answers it, and whether browsers accept its certificate.

use std::{collections::BTreeMap, time::Duration};

use super::{
    Issuer, issuers,
    troubles::{closed, unanswered, uncertified},
};
use crate::{
    phrases::CERTIFICATE_FAULT,
    spec::{ServiceSpec, Site},
    task::{ServiceId, TaskState},
    view::{ClusterView, ServiceView, harmless, utc},
};

/// A certificate is near its end for this long. One that Shoal renews is so for at most a sixth of its life.
const NEAR_END: Duration = Duration::from_secs(14 * 86_400);
/// If a certificate begins later than this, it is this machine's clock that is wrong.
const AHEAD_MAX: Duration = Duration::from_secs(365 * 86_400);

/// What the certificate of a host says. Times are since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFacts {
    /// The name of its authority.
    pub issuer: String,
    /// When it begins.
    pub not_before: Duration,
    /// When it expires, or the certificate of its authority that comes with it.
    pub not_after: Duration,
    /// Whether its key usage lets a server use it.
    pub is_for_servers: bool,
    /// Its names, if none of them covers the host.
    pub other_names: Option<Vec<String>>,
}

/// How well a site works, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// All is well.
    Good,
    /// It works, but somebody should act.
    Warning,
    /// Visitors see an error.
    Broken,
}

/// Whether a task answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// At least one does.
    Yes,
    /// None does.
    No,
    /// The service has no replicas.
    Stopped,
}

/// The state of a site.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SiteState {
    /// Where it is.
    pub url: String,
    /// The service that answers it.
    pub service: ServiceId,
    /// The certificate that this node serves.
    pub certificate: Option<CertificateFacts>,
    /// Whether a task answers.
    pub answer: Answer,
    /// What is wrong, the worst first.
    pub troubles: Vec<(Health, String)>,
}

impl SiteState {
    /// How well it works.
    #[must_use]
    pub fn health(&self) -> Health {
        self.troubles
            .first()
            .map_or(Health::Good, |trouble| trouble.0)
    }
}

impl CertificateFacts {
    /// Why browsers refuse the certificate, or soon will.
    #[must_use]
    pub fn fault(&self, issuer: &Issuer, now: Duration) -> Option<(Health, String)> {
        let near = match issuer {
            Issuer::Given(_) => NEAR_END,
            _ => NEAR_END.min(self.not_after.saturating_sub(self.not_before) / 6),
        };
        let (health, words) = match &self.other_names {
            Some(names) if names.is_empty() => {
                (Health::Broken, "names no host in subjectAltName".to_owned())
            }
            Some(names) => (
                Health::Broken,
                format!("is for another name: {}", harmless(&names.join(", "))),
            ),
            None if !self.is_for_servers => (
                Health::Broken,
                "is not for servers (extendedKeyUsage)".to_owned(),
            ),
            None if now >= self.not_after => (
                Health::Broken,
                format!("expired on {}", utc(self.not_after)),
            ),
            None if now < self.not_before && self.not_before < now + AHEAD_MAX => (
                Health::Broken,
                format!("is not valid before {}", utc(self.not_before)),
            ),
            None if now + near >= self.not_after => (
                Health::Warning,
                format!("expires on {}", utc(self.not_after)),
            ),
            None => return None,
        };
        Some((health, format!("{CERTIFICATE_FAULT} {words}")))
    }
}

/// All sites, sorted. `certificates` are those that this node serves, by host. `now` is the wall time since 1970.
#[must_use]
pub fn states(
    view: &ClusterView,
    certificates: &BTreeMap<String, CertificateFacts>,
    now: Duration,
) -> Vec<SiteState> {
    let (issuers, mut all) = (issuers(view), BTreeMap::new());
    let mut services = Vec::from_iter(
        view.services
            .values()
            .filter(|one| one.spec.labels.contains_key(ServiceSpec::HOST_LABEL)),
    );
    services.sort_by_key(|service| (service.recorded_at, service.id));
    for service in services {
        let (answer, unanswered) = answer(view, service);
        for Site { host, path } in service.spec.sites() {
            let Some(issuer) = issuers.get(&host) else {
                continue;
            };
            let (certificate, is_plain) = (
                certificates.get(&host),
                *issuer == Issuer::Own && !host.contains('.'),
            );
            let of_certificate = match (certificate, uncertified(view, &host)) {
                _ if is_plain => None,
                (Some(facts), None) => facts.fault(issuer, now),
                (Some(facts), Some(why)) => facts
                    .fault(issuer, now)
                    .map(|(health, words)| {
                        (health, format!("{words}, and can't be renewed: {why}"))
                    })
                    .or_else(|| {
                        matches!(issuer, Issuer::Given(_))
                            .then(|| (Health::Warning, why.to_owned()))
                    }),
                (None, Some(why)) => {
                    Some((Health::Broken, format!("it has no certificate: {why}")))
                }
                (None, None) => Some((Health::Broken, "it has no certificate yet".to_owned())),
            };
            let (scheme, port) = if is_plain {
                ("http", 80)
            } else {
                ("https", 443)
            };
            let mut troubles = Vec::from_iter(
                [
                    closed(view, port).map(|(is_everywhere, words)| match is_everywhere {
                        true => (Health::Broken, words),
                        false => (Health::Warning, words),
                    }),
                    of_certificate,
                    unanswered.clone(),
                ]
                .into_iter()
                .flatten(),
            );
            troubles.sort_by_key(|(health, _)| std::cmp::Reverse(*health));
            let url = format!("{scheme}://{host}{}", path.trim_end_matches('/'));
            all.entry((host, path)).or_insert(SiteState {
                url,
                service: service.id,
                certificate: certificate.cloned(),
                answer,
                troubles,
            });
        }
    }
    all.into_values().collect()
}

/// Each node asks its own tasks, and reports if none of them answers.
fn answer(view: &ClusterView, service: &ServiceView) -> (Answer, Option<(Health, String)>) {
    let running = view.tasks.values().filter(|task| {
        task.report.service == service.id
            && task.node_is_alive
            && task.report.desired == TaskState::Running
            && (task.report.state == TaskState::Running || task.report.is_unhealthy())
    });
    let nodes = running
        .filter_map(|task| view.nodes.get(&task.node))
        .filter(|node| service.spec.is_per_zone() || node.may_use(service.id));
    let reports = Vec::from_iter(nodes.map(|node| {
        Some(format!(
            "on {}, {:.300}",
            node.hostname,
            unanswered(node, service)?
        ))
    }));
    let has_answer = reports.contains(&None);
    match reports.into_iter().flatten().next() {
        words if has_answer => (Answer::Yes, words.map(|words| (Health::Warning, words))),
        None if service.desired_tasks == 0 && !service.spec.mode.is_global() => {
            (Answer::Stopped, None)
        }
        words => (
            Answer::No,
            Some((
                Health::Broken,
                words.unwrap_or_else(|| "no task runs".to_owned()),
            )),
        ),
    }
}
