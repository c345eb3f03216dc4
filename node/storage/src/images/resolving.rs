//! Finds the version that the name of an image stands for in the cluster, if its registry does not say.

use shoal_runtime::docker::ImageName;
use shoal_scheduler::{
    app,
    spec::{ServiceSpec, check_image, namespace},
    view::ClusterView,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{
    ImageServer,
    wire::{self, Found, Origin},
};

/// The version of an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolved {
    /// The digest that the name stands for.
    pub digest: String,
    /// Where it is from, for people: `on pi-1`, or `of service web`.
    pub source: String,
    /// Whether it was built on a machine, so that no registry is expected to have it.
    pub is_built: bool,
    /// The name of a manager that has a newer build.
    pub newer_on: Option<String>,
    /// The name of a manager whose older version was passed over.
    pub older_on: Option<String>,
}

/// What the managers know about an image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Provenance {
    /// How it has come to the cluster. `None`: no manager knows.
    pub origin: Option<Origin>,
    /// The version in its labels.
    pub version: Option<String>,
    /// The processor for which each of them has it.
    pub architectures: BTreeMap<shoal_membership::NodeId, String>,
}

impl Provenance {
    fn of(image: &str, found: Vec<(shoal_membership::NodeId, Found)>) -> Self {
        let all = || found.iter().map(|(_, one)| one);
        let mut local = all()
            .filter_map(|one| one.origin)
            .filter(|one| matches!(one, Origin::Built | Origin::Loaded));
        Self {
            origin: all()
                .any(|one| one.is_of_registry(image))
                .then_some(Origin::Pulled)
                .or_else(|| local.next()),
            version: all().find_map(|one| one.version.clone()),
            architectures: found
                .iter()
                .map(|(node, one)| (*node, one.architecture.clone()))
                .collect(),
        }
    }
}

impl ImageServer {
    /// The image that has this name on this machine, or else the newest one on other managers, or else the one that a
    /// service of this namespace uses. `None`: there is none, or each machine has to look for its own.
    pub async fn resolve(&self, image: &str, namespace: Option<&str>) -> Option<Resolved> {
        self.resolve_for(None, image, namespace).await
    }

    /// The same for the app with this full name. It keeps its version, also while it is down, unless somebody has brought
    /// a newer one, or has given the name to one that the app has left.
    pub async fn resolve_for(
        &self,
        app: Option<&str>,
        image: &str,
        namespace: Option<&str>,
    ) -> Option<Resolved> {
        let (view, name) = (self.calls.view.borrow().clone(), ImageName::of(image));
        if name.digest.is_some()
            || check_image(image).is_err()
            || view.nodes.values().any(|node| node.facts.lacks_level(1))
        {
            return None;
        }
        // Only this machine may have a version that its owner has pulled or built.
        self.engine.await_start().await;
        let named = self.find(image).await;
        // Somebody has built the image for each architecture.
        if named.iter().any(|(_, one)| {
            one.is_built
                && named
                    .iter()
                    .any(|(_, other)| one.architecture != other.architecture)
        }) {
            return None;
        }
        let newest = named
            .iter()
            .filter(|(_, one)| one.is_built)
            .map(|(node, one)| (one.created, *node))
            .max();
        let named = named
            .into_iter()
            .max_by_key(|(node, found)| (*node == view.this_node, found.created, *node));
        let record = app
            .and_then(|app| self.apps.borrow().get(app).cloned())
            .unwrap_or_default();
        let former = Vec::from_iter(
            record
                .former_images
                .iter()
                .filter(|one| ImageName::of(&one.image).tagged() == name.tagged()),
        );
        let mut own = uses(&view, &name, |spec| {
            app.is_some() && app::name_of(spec) == app
        });
        let removed = former.iter().filter(|one| one.was_removed);
        own.extend(removed.map(|one| Use::of_former(one)));
        let used = (self
            .newest(own, named.as_ref().map(|(_, found)| found))
            .await)
            .or_else(|| Some(Use::of_former(former.last()?)))
            // People of other namespaces could give the name the digest of any image.
            .or_else(|| {
                let others = uses(&view, &name, |spec| namespace::of(&spec.name) == namespace);
                others.into_iter().max_by_key(|one| one.since)
            });
        if let Some(used) = used {
            let digest = ImageName::of(used.image).digest?;
            let (is_older, is_needless) = match &named {
                Some((node, found)) if digest != found.digest => {
                    let tagged_at =
                        async { Some(self.engine.images()?.image(image).await.ok()??.tagged_at) }
                            .await
                            .unwrap_or(0);
                    let is_left = former.iter().any(|one| {
                        one.image.ends_with(&found.digest) && tagged_at <= one.until.into()
                    });
                    let holders = self.find(used.image).await;
                    let is_same = has_same_content(found, &holders)
                        && is_only_on_processor_of(&view, *node, used.image, &holders);
                    let is_older = is_outdated(found, tagged_at, &used, &holders);
                    (is_older, is_left || is_same)
                }
                _ => (false, false),
            };
            if named.is_none() || is_older || is_needless {
                return Some(Resolved {
                    digest: digest.to_owned(),
                    source: used.source,
                    is_built: named.as_ref().is_some_and(|(_, found)| found.is_built),
                    older_on: named
                        .filter(|_| is_older)
                        .map(|(node, _)| self.calls.name_of(node)),
                    newer_on: None,
                });
            }
        }
        let (node, found) = named.filter(|(_, found)| wire::digits(&found.digest).is_some())?;
        Some(Resolved {
            digest: found.digest,
            source: format!("on {}", self.calls.name_of(node)),
            older_on: None,
            is_built: found.is_built,
            newer_on: newest
                .filter(|(created, _)| *created > found.created)
                .map(|(_, node)| self.calls.name_of(node)),
        })
    }

    /// Services with one name for their image have different versions if an `up` has left some out. None may go back to an older one.
    /// `named`: the version that has the name now.
    async fn newest<'a>(&self, mut uses: Vec<Use<'a>>, named: Option<&Found>) -> Option<Use<'a>> {
        let (images, mut times) = (
            BTreeSet::from_iter(uses.iter().map(|one| one.image)),
            BTreeMap::new(),
        );
        for image in images.iter().filter(|_| images.len() > 1) {
            times.insert(*image, time_of_build(&self.find(image).await));
        }
        // The machines with a version may be down.
        if times.values().any(Option::is_none) {
            times.clear();
        }
        uses.sort_by_key(|one| {
            let is_named = named.is_some_and(|found| one.image.ends_with(&found.digest));
            (times.get(one.image), one.since, is_named)
        });
        uses.pop()
    }

    /// The volumes that an image declares. `None`: no manager has the image.
    pub async fn volumes_of(&self, image: &str, namespace: Option<&str>) -> Option<Vec<String>> {
        let pinned = self
            .resolve(image, namespace)
            .await
            .map(|one| format!("{image}@{}", one.digest));
        let found = self.find(pinned.as_deref().unwrap_or(image)).await;
        found
            .into_iter()
            .find_map(|(_, found)| found.volumes)
            .map(Vec::from_iter)
    }

    /// Whether an image has come from a registry. If no manager has it, a name without a slash may be that of a build.
    pub async fn is_pulled(&self, image: &str) -> bool {
        let found = self.find(image).await;
        found.iter().any(|(_, one)| one.is_of_registry(image))
            || (found.is_empty() && image.contains('/'))
    }

    /// Where an image is from, and what it is.
    pub async fn provenance(&self, image: &str) -> Provenance {
        Provenance::of(image, self.find(image).await)
    }

    /// The managers that have an image which no registry has. `None`: a manager has pulled it from a registry.
    pub(crate) async fn holders_of_build(
        &self,
        image: &str,
    ) -> Option<Vec<shoal_membership::NodeId>> {
        let found = self.find(image).await.into_iter();
        found
            .map(|(node, found)| found.is_built.then_some(node))
            .collect()
    }

    /// The managers that have an image, this node included.
    async fn find(&self, image: &str) -> Vec<(shoal_membership::NodeId, Found)> {
        let own = async {
            let engine = self.engine.images()?;
            let found = engine.image(image).await.ok()??;
            Some(self.origins.describe(&engine, found).await)
        };
        let (own, mut all) = tokio::join!(own, wire::holders(&self.calls, image));
        all.retain(|(node, _)| self.calls.is_manager(*node));
        let me = self.calls.view.borrow().this_node;
        all.extend(own.map(|found| (me, found)));
        all
    }
}

/// Whether a version would downgrade a service. A user asks for an older build by giving it the name again.
fn is_outdated(
    found: &Found,
    tagged_at: u128,
    used: &Use<'_>,
    holders: &[(shoal_membership::NodeId, Found)],
) -> bool {
    if found.is_built && tagged_at > used.since.as_millis() {
        return false;
    }
    let is_incomplete = |one: &Found| one.content.is_none() && one.manifest.is_some();
    let knows_only_pull = holders.iter().all(|(_, one)| is_incomplete(one));
    match time_of_build(holders) {
        // What the registry has sent later is no older version.
        Some(pulled_at)
            if knows_only_pull && tagged_at / 1_000 > pulled_at.unsigned_abs().into() =>
        {
            false
        }
        // Builds of the same second can't be told apart.
        Some(created) => created > found.created || (found.is_built && created == found.created),
        // The machines with the service's version are down.
        None => found.is_built && found.created.unsigned_abs() < used.since.as_secs(),
    }
}

/// Whether a pull has brought another digest for what these holders have, because only the parts for other processors are new.
fn has_same_content(pulled: &Found, holders: &[(shoal_membership::NodeId, Found)]) -> bool {
    let is_equal = |one: &Option<String>, other| one.is_some() && one == other;
    !pulled.is_built
        && holders.iter().any(|(_, one)| {
            is_equal(&one.content, &pulled.content) || is_equal(&one.manifest, &pulled.manifest)
        })
}

/// Whether all machines that have or run an image have the processor of this one.
fn is_only_on_processor_of(
    view: &ClusterView,
    node: shoal_membership::NodeId,
    image: &str,
    holders: &[(shoal_membership::NodeId, Found)],
) -> bool {
    let processor = |node| view.nodes.get(&node).map(|one| &one.facts.architecture);
    let tasks = view.tasks.values().filter(|task| {
        let service = view.services.get(&task.report.service);
        !task.report.state.is_terminal()
            && service.is_some_and(|one| one.spec.container().image == image)
    });
    let mut users = (tasks.map(|task| task.node)).chain(holders.iter().map(|(node, _)| *node));
    users.all(|user| processor(user) == processor(node))
}

/// When an image was built, by what its holders say. An engine that can't describe it names the later time of its pull.
fn time_of_build(holders: &[(shoal_membership::NodeId, Found)]) -> Option<i64> {
    holders.iter().map(|(_, one)| one.created).min()
}

/// An image with its digest, as a service has or had it.
struct Use<'a> {
    image: &'a str,
    /// Wall time since 1970.
    since: Duration,
    /// See [`Resolved::source`].
    source: String,
}

impl<'a> Use<'a> {
    fn of_former(former: &'a app::FormerImage) -> Self {
        Self {
            image: &former.image,
            since: Duration::from_millis(former.until),
            source: "that the app has last run".to_owned(),
        }
    }
}

/// The digests that some services have for this name.
fn uses<'a>(
    view: &'a ClusterView,
    name: &ImageName<'_>,
    counts: impl Fn(&ServiceSpec) -> bool,
) -> Vec<Use<'a>> {
    let users = view.services.values().filter(|service| {
        let used = ImageName::of(&service.spec.container().image);
        counts(&service.spec) && used.digest.is_some() && used.tagged() == name.tagged()
    });
    users
        .map(|service| Use {
            image: &service.spec.container().image,
            since: service.updated_at,
            source: format!("of service {}", service.spec.name),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standbys_copy_of_a_pulled_image_is_no_build() {
        let found = Found {
            digest: "sha256:1d".to_owned(),
            is_built: true,
            ..Found::default()
        };
        assert!(found.is_of_registry("db:1@sha256:d1"));
        assert!(!found.is_of_registry("db:1@sha256:1d"));
    }

    #[test]
    fn a_late_pull_makes_no_image_younger() {
        let holders = [900, 100].map(|created| {
            let found = Found {
                created,
                ..Found::default()
            };
            (shoal_membership::NodeId::from_bytes([1; 16]), found)
        });
        assert_eq!(time_of_build(&holders), Some(100));
    }

    #[test]
    fn a_later_pull_replaces_a_version_of_which_only_the_time_of_its_pull_is_known() {
        let (since, source) = (Duration::from_secs(900), String::new());
        let used = Use {
            image: "db:1@sha256:1d",
            since,
            source,
        };
        let built_at = |created| Found {
            created,
            ..Found::default()
        };
        let is_kept = |content: Option<&str>, tagged_at| {
            let held = Found {
                content: content.map(str::to_owned),
                manifest: Some("m".to_owned()),
                ..built_at(900)
            };
            let holders = [(shoal_membership::NodeId::from_bytes([1; 16]), held)];
            is_outdated(&built_at(100), tagged_at, &used, &holders)
        };
        assert!(!is_kept(None, 950_000));
        assert!(is_kept(None, 850_000) && is_kept(Some("layers"), 950_000));
    }

    #[test]
    fn a_pull_is_the_same_image_if_a_holder_has_its_layers_or_its_manifest() {
        let found = |content: Option<&str>, manifest: Option<&str>| Found {
            content: content.map(str::to_owned),
            manifest: manifest.map(str::to_owned),
            ..Found::default()
        };
        let is_same = |pulled, held: &[Found]| {
            let node = shoal_membership::NodeId::from_bytes([1; 16]);
            let holders = Vec::from_iter(held.iter().map(|one| (node, one.clone())));
            has_same_content(&pulled, &holders)
        };
        let held = [found(None, None), found(Some("a"), Some("m"))];
        assert!(is_same(found(Some("a"), None), &held));
        assert!(is_same(found(None, Some("m")), &held));
        assert!(!is_same(found(Some("b"), Some("n")), &held));
        assert!(!is_same(found(None, None), &held));
    }

    #[test]
    fn only_a_record_makes_an_image_a_build() {
        let origin = |all: &[Option<Origin>]| {
            let found = all.iter().map(|origin| Found {
                digest: "sha256:1d".to_owned(),
                is_built: true,
                origin: *origin,
                ..Found::default()
            });
            let node = shoal_membership::NodeId::from_bytes([1; 16]);
            Provenance::of("db:1@sha256:1d", found.map(|one| (node, one)).collect()).origin
        };
        let [sent, pulled] = [false, true].map(|was_pulled| Some(Origin::Fetched { was_pulled }));
        assert_eq!(origin(&[None, sent]), None);
        assert_eq!(origin(&[sent, Some(Origin::Built)]), Some(Origin::Built));
        assert_eq!(
            origin(&[Some(Origin::Loaded), pulled]),
            Some(Origin::Pulled)
        );
    }
}
