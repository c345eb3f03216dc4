//! Asks the registries whether the images of apps have newer versions.

use std::collections::{BTreeMap, BTreeSet};

use shoal_runtime::docker::{ImageName, RegistryError, registry_of};
use shoal_scheduler::{
    app::Updates,
    view::{ClusterView, ServiceView, harmless},
};
use shoal_storage::images::{Origin, Provenance};

use super::{Updater, services_of};

/// The label with the image as the Compose file names it.
const WRITTEN_LABEL: &str = "com.docker.stack.image";
const VERSION_LENGTH_MAX: usize = 40;

/// What a registry has said about an image.
enum Answer {
    /// The image that its tag stands for now.
    Newest(String),
    /// It was not asked, for this reason.
    Unchecked(&'static str),
    /// With the reason.
    Missing(String),
}

/// One round of questions. Each tag is asked for once, and a registry that fails is asked no further.
struct Asking<'a> {
    updater: &'a Updater,
    digests: BTreeMap<String, String>,
    failing: BTreeMap<String, String>,
}

/// Records the answers.
pub(super) async fn ask(updater: &Updater, apps: &BTreeSet<String>) {
    let mut asking = Asking {
        updater,
        digests: BTreeMap::new(),
        failing: BTreeMap::new(),
    };
    for app in apps {
        let (view, before) = (updater.view(), updater.state(app));
        let (services, mut found) = (services_of(&view, app), Updates::default());
        let mut users = BTreeMap::<_, Vec<_>>::new();
        for service in services
            .iter()
            .filter(|one| one.spec.served_volume().is_none())
        {
            users
                .entry(&service.spec.container().image)
                .or_default()
                .push(*service);
        }
        let held_back = updater.held_back(&view, app, &before);
        for users in users.values() {
            asking.check(users, (&before, &held_back), &mut found).await;
        }
        updater
            .change(app, |state| {
                // An app that still has a failed image may go back later.
                let needed = BTreeSet::from_iter(found.newer.values().chain(users.into_keys()));
                state.skipped.retain(|image| needed.contains(image));
                (state.newer, state.unanswered) = (found.newer, found.unanswered);
                (state.unchecked, state.same) = (found.unchecked, found.same);
                state.versions = found.versions;
            })
            .await;
    }
}

/// The processors for which these services run an image. Services without tasks may start anywhere.
fn architectures(
    view: &ClusterView,
    users: &[&ServiceView],
    image: &Provenance,
) -> BTreeSet<String> {
    let tasks = view.tasks.values().filter(|task| {
        !task.report.state.is_terminal() && users.iter().any(|one| one.id == task.report.service)
    });
    let used = BTreeSet::from_iter(tasks.map(|task| task.node));
    let nodes = view
        .nodes
        .values()
        .filter(|node| used.is_empty() || used.contains(&node.id));
    let of_nodes = nodes.flat_map(|node| {
        image
            .architectures
            .get(&node.id)
            .into_iter()
            .chain([&node.facts.architecture])
    });
    of_nodes.cloned().collect()
}

fn shortened(version: &str) -> String {
    harmless(&format!("{version:.VERSION_LENGTH_MAX$}"))
}

impl Asking<'_> {
    /// Adds what there is to know about the image of these services to `found`.
    async fn check(
        &mut self,
        users: &[&ServiceView],
        (before, held_back): (&Updates, &BTreeSet<String>),
        found: &mut Updates,
    ) {
        let (service, engine) = (users[0].id, &self.updater.handle.engine);
        let image = &users[0].spec.container().image;
        let provenance = self.updater.storage.images().provenance(image).await;
        let mut newest = match self.answer(users, &provenance).await {
            Answer::Newest(newest) => newest,
            Answer::Unchecked(why) => {
                found.unchecked.insert(image.clone(), why.to_owned());
                return;
            }
            Answer::Missing(why) => {
                let reasons = found
                    .unanswered
                    .entry(registry_of(image).0.to_owned())
                    .or_default();
                if !reasons.contains(&why) {
                    *reasons += &format!("{}{why}", if reasons.is_empty() { "" } else { ", and " });
                }
                before.newer.get(image).unwrap_or(image).clone()
            }
        };
        let used = architectures(&self.updater.view(), users, &provenance);
        // An offer that is held back stays the same offer.
        let offered = before.newer.get(image);
        let known = Vec::from_iter(
            [image]
                .into_iter()
                .chain(offered.filter(|one| held_back.contains(*one))),
        );
        let mut same = (before.same.get(&newest).cloned())
            .filter(|(other, compared)| known.contains(&other) && *compared == used);
        let mut version = None;
        if same.is_none()
            && newest != *image
            && offered != Some(&newest)
            && let Some(parts) = engine.manifests_for(service, &newest, &used).await
        {
            let left = held_back
                .iter()
                .filter(|one| ImageName::of(one).tagged() == ImageName::of(image).tagged());
            let is_index = parts.iter().all(|part| !newest.ends_with(part));
            for other in [image]
                .into_iter()
                .chain(left.filter(|one| **one != newest))
                .filter(|_| is_index)
            {
                if same.is_none()
                    && engine.manifests_for(service, other, &used).await.as_ref() == Some(&parts)
                {
                    same = Some((other.clone(), used.clone()));
                }
            }
            if let Some(part) = parts
                .first()
                .filter(|_| same.as_ref().is_none_or(|one| one.0 != *image))
            {
                version = engine.version_in_registry(service, &newest, part).await;
            }
        }
        if let Some(same) = same {
            found
                .same
                .insert(std::mem::replace(&mut newest, same.0.clone()), same);
        }
        if newest != *image {
            for (image, version) in [(image, provenance.version), (&newest, version)] {
                let version = version
                    .as_deref()
                    .map(shortened)
                    .or_else(|| before.versions.get(image).cloned());
                found.versions.extend(
                    version
                        .filter(|one| !one.is_empty())
                        .map(|one| (image.clone(), one)),
                );
            }
            found.newer.insert(image.clone(), newest);
        }
    }

    async fn answer(&mut self, users: &[&ServiceView], provenance: &Provenance) -> Answer {
        let (service, image) = (users[0].id, &users[0].spec.container().image);
        let Some((written, _)) = image.split_once('@') else {
            return Answer::Unchecked("it was deployed without a digest");
        };
        let is_chosen = |one: &&ServiceView| {
            one.spec
                .labels
                .get(WRITTEN_LABEL)
                .is_some_and(|name| name.contains('@'))
        };
        // A registry may have another program under the name of a build.
        match provenance.origin {
            _ if users.iter().any(is_chosen) => {
                return Answer::Unchecked("its Compose file names a digest");
            }
            Some(Origin::Built) => {
                return Answer::Unchecked("it was built on one of your machines");
            }
            Some(Origin::Loaded) => return Answer::Unchecked("it was loaded from an archive"),
            // Docker Hub's official images are for several platforms, so an engine that has one can tell.
            None if !image.contains('/') && !provenance.architectures.is_empty() => {
                return Answer::Unchecked("no machine has pulled it from a registry");
            }
            _ => {}
        }
        let (engine, host, tagged) = (
            &self.updater.handle.engine,
            registry_of(image).0,
            ImageName::of(image).tagged(),
        );
        if let Some(why) = self.failing.get(host) {
            return Answer::Missing(why.clone());
        }
        let asking = async {
            if provenance.origin.is_none() && !engine.is_in_registry(service, image).await? {
                return Ok(Answer::Unchecked(
                    "its registry does not have the version that the app runs",
                ));
            }
            if !self.digests.contains_key(&tagged) {
                self.digests
                    .insert(tagged.clone(), engine.newest_digest(service, image).await?);
            }
            Ok(Answer::Newest(format!(
                "{written}@{}",
                self.digests[&tagged]
            )))
        };
        asking.await.unwrap_or_else(|error: RegistryError| {
            let words = harmless(&format!("{:.300}", error.to_string()));
            if matches!(
                error,
                RegistryError::Unreachable(_) | RegistryError::Limited
            ) {
                self.failing.insert(host.to_owned(), words.clone());
            }
            Answer::Missing(words)
        })
    }
}
