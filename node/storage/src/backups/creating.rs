//! Makes a backup: asks each node for the snapshots of its volumes and images, and then stores the cluster's objects.

use std::collections::{BTreeMap, BTreeSet};

use shoal_api_types::{
    contents::{Contents, Part, SavedImage, Summary},
    protection::{Saved, left_out},
    repository::Repository,
};
use shoal_host::entropy;
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::Folder,
    view::ClusterView,
    volume::{self, CopyFailure},
};

use super::{FILE, TAG, ZONE_TAG, images, objects, storing, volumes};
use crate::{
    copies::Copying,
    machine::Machine,
    schedule,
    snapshots::{
        keeping::DRAFT,
        restic::{Restic, Run},
    },
    wire,
    wire::Request,
};

/// How a backup treats the zones.
#[derive(Default)]
pub(crate) struct Fleet {
    /// Only the volumes in these zones. Empty: all.
    pub(crate) zones: Vec<String>,
    /// The limit for each uplink, in bytes per second.
    pub(crate) rate: Option<u64>,
}

impl Fleet {
    fn has(&self, zone: &str) -> bool {
        self.zones.is_empty() || self.zones.iter().any(|one| one == zone)
    }
}

/// Makes a backup for a user. Creates the repository if needed, but not in place of the schedule's.
pub(crate) async fn create(
    copying: &Copying,
    repository: &Repository,
    fleet: &Fleet,
) -> Result<Summary, CopyFailure> {
    let machine = &*copying.machine;
    if machine.is_locked() {
        return Err(CopyFailure::lasting(crate::LOCKED.to_owned()));
    }
    let restic = Restic(machine, repository);
    let scheduled = schedule::current(machine)
        .map(|(_, one)| one)
        .filter(|one| one.repository.location == repository.location);
    let (id, is_new) = match &scheduled {
        Some(_) => (restic.id().await?.ok_or_else(schedule::missing)?, false),
        None => restic.create().await?,
    };
    let seals = scheduled.is_some_and(|one| one.sealing_key.is_some() && one.repository_id == id);
    Ok(Summary {
        is_in_new_repository: is_new,
        ..store(copying, restic, &id, &[], seals, fleet).await?
    })
}

/// Makes a backup in the repository with this id. If something can't be stored, the backup has all the rest. `tags`:
/// further tags for it. `seals`: see `secrets.rs`.
pub(super) async fn store(
    copying: &Copying,
    restic: Restic<'_>,
    id: &str,
    tags: &[String],
    seals: bool,
    fleet: &Fleet,
) -> Result<Summary, CopyFailure> {
    let machine = &*copying.machine;
    let view = machine.view.borrow().clone();
    machine
        .check_sender(machine.me())
        .map_err(|_| CopyFailure::lasting("only managers make backups".to_owned()))?;
    let own: [u8; 8] = entropy::bytes().map_err(|error| CopyFailure::lasting(error.to_string()))?;
    let own = format!("backup={}", hex::encode(own));
    let mut contents = objects::collect(machine, &view, seals).await;
    let Added {
        zones,
        saved,
        lacking,
    } = add_volumes(copying, restic, &view, (&own, fleet), &mut contents).await;
    add_images(restic, &view, &own, &mut contents).await;
    name_the_rest(machine, &view, &mut contents).await;
    let (services, volumes) = (
        contents.services.len(),
        contents.parts.iter().map(|part| part.volumes.len()).sum(),
    );
    let missing = contents.missing.clone();
    contents.missing.extend(
        (!fleet.zones.is_empty())
            .then(|| format!("all volumes outside of {}", fleet.zones.join(", "))),
    );
    let (is_complete, left_out_count) = (contents.missing.is_empty(), contents.left_out.len());
    let all = format!(
        "{TAG},{own},services={services},volumes={volumes},left-out={left_out_count},complete={is_complete}"
    );
    let all = [&[all], tags, &zones].concat().join(",");
    // This can't fail: the contents are plain data with string keys.
    let input = zeroize::Zeroizing::new(serde_json::to_vec_pretty(&contents).unwrap_or_default());
    let backup = add_description(restic, &input, &all, contents.taken_at).await?;
    note_saved(
        machine,
        (&saved, &lacking),
        Saved {
            at: contents.taken_at,
            repository: id.to_owned(),
        },
        &volumes::on_same_disk(machine, restic.1).await,
    );
    // If this fails, the drafts stay in the repository. They need little space, and no backup refers to them.
    let _ = forget_drafts(restic, &own).await;
    Ok(Summary {
        id: backup,
        services,
        volumes,
        is_complete,
        left_out_count: Some(left_out_count),
        missing,
        left_out: contents.left_out,
        ..Summary::default()
    })
}

/// Makes the snapshot that describes a backup. It gets the time of the backup's start, in seconds since 1970. So a backup that has
/// waited for a shop does not count as newer than its data.
async fn add_description(
    restic: Restic<'_>,
    input: &[u8],
    tags: &str,
    began_at: u64,
) -> Result<String, CopyFailure> {
    let time = jiff::Timestamp::from_second(began_at.cast_signed()).unwrap_or_default();
    let time = time.strftime("%Y-%m-%d %H:%M:%S").to_string();
    let mut in_utc = restic.1.clone();
    in_utc.variables.insert("TZ".to_owned(), "UTC".to_owned());
    let run = Run::of([
        "--stdin",
        "--stdin-filename",
        FILE,
        "--tag",
        tags,
        "--time",
        &time,
    ]);
    Restic(restic.0, &in_utc)
        .back_up(Run { input, ..run })
        .await
}

/// A volume of a slot: its node, its name, and its [`Saved::key`].
type Place = (NodeId, String, String);

/// Which volumes a backup has got.
struct Added {
    /// The tags for the zones and machines of which it has parts.
    zones: Vec<String>,
    saved: Vec<Place>,
    lacking: Vec<Place>,
}

fn is_per_zone(view: &ClusterView, service: &str) -> bool {
    view.services
        .values()
        .any(|one| one.spec.name == service && one.spec.is_per_zone())
}

fn places_of(view: &ClusterView, node: NodeId, part: &Part) -> Vec<Place> {
    let places = part.slots.iter().flat_map(|(service, slot)| {
        let slot = match slot {
            Some(slot) if is_per_zone(view, service) => format!("{slot}@{}", view.zone_of(node)),
            Some(slot) => slot.to_string(),
            None => part.node.clone(),
        };
        part.names()
            .into_iter()
            .map(move |name| (node, name.clone(), Saved::key(service, &slot, &name)))
    });
    places.collect()
}

async fn add_volumes(
    copying: &Copying,
    restic: Restic<'_>,
    view: &ClusterView,
    (tag, fleet): (&str, &Fleet),
    contents: &mut Contents,
) -> Added {
    let data = restic.0.data.borrow().clone();
    let parts = volumes::parts(view, &data, &mut contents.left_out);
    let (wanted, mut others): (Vec<_>, Vec<_>) = parts
        .into_iter()
        .partition(|(node, ..)| fleet.has(view.zone_of(*node)));
    let mut zones = BTreeSet::from_iter(wanted.iter().map(|(node, ..)| view.zone_of(*node)));
    for (service, zone, node) in
        volumes::without_parts(view, &wanted).filter(|(_, zone, _)| fleet.has(zone))
    {
        zones.remove(zone);
        let (list, why) = match (
            view.zone_of(view.this_node) == view.main_zone(),
            view.is_offline(node),
        ) {
            (true, true) => (&mut contents.missing, "the zone is offline"),
            (true, false) => (
                &mut contents.left_out,
                "none of its machines is known to have them",
            ),
            (false, _) => (&mut contents.missing, "make the backup at the head office"),
        };
        list.push(format!(
            "the volumes of service {service} in zone {zone}: {why}"
        ));
    }
    let mut saved = Vec::new();
    for storing::Transfer {
        part: (node, part, care),
        stored,
        ..
    } in storing::all(copying, restic, view, wanted, tag, fleet.rate).await
    {
        match stored {
            Ok(snapshot) => {
                saved.extend(places_of(view, node, &part));
                contents.parts.push(Part { snapshot, ..part });
            }
            Err(failure) => {
                let zone = view.zone_of(node);
                let place = if view.is_distant(node) {
                    format!("{} in zone {zone}", part.node)
                } else {
                    part.node.clone()
                };
                contents.missing.push(format!(
                    "volume {} on {place}: {}",
                    part.names().join(", "),
                    failure.reason
                ));
                zones.remove(zone);
                others.push((node, part, care));
            }
        }
    }
    // One zone must not keep a service from being restored in all others.
    let services = others
        .iter()
        .flat_map(|(_, part, _)| &part.slots)
        .map(|(service, _)| service);
    contents.without_data.extend(
        services
            .filter(|service| !is_per_zone(view, service))
            .cloned(),
    );
    let machines = saved.iter().filter(|_| view.uses_zones());
    let machines = BTreeSet::from_iter(
        machines.map(|(node, ..)| format!("{}{}/{node}", super::MACHINE_TAG, view.zone_of(*node))),
    );
    Added {
        zones: BTreeSet::from_iter(saved.iter().map(|(node, ..)| view.zone_of(*node)))
            .into_iter()
            .filter(|_| view.uses_zones())
            .map(|zone| match zones.contains(zone) {
                true => format!("{ZONE_TAG}{zone}"),
                false => format!("{}{zone}", super::PARTLY_TAG),
            })
            .chain(machines)
            .collect(),
        saved,
        lacking: others
            .iter()
            .flat_map(|(node, part, _)| places_of(view, *node, part))
            .collect(),
    }
}

async fn add_images(
    Restic(machine, repository): Restic<'_>,
    view: &ClusterView,
    tag: &str,
    contents: &mut Contents,
) {
    let specs = view
        .services
        .values()
        .map(|one| &one.spec)
        .filter(|spec| spec.served_volume().is_none() && !spec.container().is_process());
    for image in BTreeSet::from_iter(specs.map(|spec| &spec.container().image)) {
        let Some(holders) = machine.images.holders_of_build(image).await else {
            continue;
        };
        let name = image.split('@').next().unwrap_or(image);
        // This node comes last, and so is chosen for its architecture.
        let holders = BTreeMap::from_iter(
            holders
                .iter()
                .filter_map(|node| view.nodes.get(node))
                .map(|node| (&node.facts.architecture, node)),
        );
        contents.left_out.extend(holders.is_empty().then(|| {
            format!("image {name}: no machine that is up has it, so a restore needs its registry")
        }));
        for (architecture, node) in holders {
            let stored = match node.id == view.this_node {
                true => images::back_up_here(machine, repository, image, tag).await,
                false => {
                    wire::ask(
                        machine,
                        node.id,
                        &Request::BackUpImage {
                            repository: repository.clone(),
                            image: image.clone(),
                            tag: tag.to_owned(),
                        },
                    )
                    .await
                }
            };
            match stored {
                Ok(snapshot) => contents.images.push(SavedImage {
                    image: image.clone(),
                    architecture: architecture.clone(),
                    snapshot,
                }),
                Err(_)
                    if node
                        .facts
                        .lacks_level(shoal_scheduler::spec::ServiceSpec::EXTRAS_LEVEL) =>
                {
                    contents
                        .left_out
                        .push(format!("image {name}: upgrade Shoal on {}", node.hostname))
                }
                Err(failure) => contents
                    .missing
                    .push(format!("image {name}: {}", failure.reason)),
            }
        }
    }
}

/// Names the data that no backup has.
async fn name_the_rest(machine: &Machine, view: &ClusterView, contents: &mut Contents) {
    for spec in view
        .services
        .values()
        .map(|one| &one.spec)
        .filter(|spec| !spec.container().is_process())
    {
        let declared = machine
            .images
            .volumes_of(&spec.container().image, None)
            .await
            .unwrap_or_default();
        contents.left_out.extend(
            left_out(view, spec, &declared)
                .iter()
                .map(ToString::to_string),
        );
    }
    let data = machine.data.borrow().clone();
    for one in &data.volumes {
        let spec = view.services.get(&one.service_id).map(|one| &one.spec);
        // The anchor of a folder that has turned out to be on a share has no data.
        let was_for_share = one.name.ends_with(Folder::FIXED)
            && spec.is_some_and(|spec| spec.shares_in_use().next().is_some());
        if !was_for_share
            && (one.is_left || spec.is_none_or(|spec| !volume::is_mounted(spec, &one.name)))
        {
            let node = machine.name_of(one.node);
            let name =
                volume::name_on_engine(&one.name, &one.service, &one.slot.to_string(), &node);
            contents.left_out.push(format!(
                "volume {name} on {node}: {}.{} no longer uses it, or was removed",
                one.service, one.slot
            ));
        }
    }
}

/// `beside`: the volumes of this machine that the backup does not protect, because it is on their disk.
fn note_saved(
    machine: &Machine,
    (saved, lacking): (&[Place], &[Place]),
    backup: Saved,
    beside: &[String],
) {
    let me = machine.me();
    machine.update_report(|report| {
        let earlier = report.saved.clone();
        report
            .saved
            .retain(|key, _| lacking.iter().any(|(.., other)| other == key));
        for (node, name, key) in saved {
            let protecting = match *node == me && beside.contains(name) {
                true => earlier
                    .get(key)
                    .filter(|other| other.repository != backup.repository),
                false => Some(&backup),
            };
            report
                .saved
                .extend(protecting.map(|saved| (key.clone(), saved.clone())));
        }
    });
}

async fn forget_drafts(restic: Restic<'_>, own: &str) -> Result<(), CopyFailure> {
    let listed = restic.list().await?;
    let drafts = listed.iter().filter(|one| {
        [own, DRAFT]
            .iter()
            .all(|tag| one.tags.iter().any(|it| it == tag))
    });
    let ids: Vec<&str> = drafts.map(|one| one.short_id.as_str()).collect();
    if ids.is_empty() {
        return Ok(());
    }
    restic
        .run(Run::of(["forget", "--quiet"].into_iter().chain(ids)))
        .await
        .map(drop)
}
