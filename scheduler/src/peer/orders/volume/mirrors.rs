//! Finds the replicas of a group's mirrored volumes, and checks that a cluster can mirror those of a service.

use shoal_membership::NodeId;

use super::{copies, group::Group};
use crate::{
    mirror::{REPLICAS, Record},
    observed::ImageReport,
    order::OrderError,
    peer::{Knowledge, knowledge::Desired},
    spec::ServiceSpec,
    task::Slot,
    volume::SnapshotWork,
};

/// What a node has last reported about an image.
pub(in crate::peer) fn report_of(
    known: &Knowledge,
    node: &NodeId,
    image: &str,
) -> Option<ImageReport> {
    let mut all = known.nodes.data_of(&known.clock, node).images.into_iter();
    all.find(|(name, _)| name == image)
        .map(|(_, report)| report)
}

/// Whether a record lists this node, and no manager beside it.
pub(in crate::peer) fn is_left_to(desired: &Desired, record: &Record, node: NodeId) -> bool {
    record.current.contains(&node)
        && desired
            .promoted()
            .all(|other| other == node || !record.current.contains(&other))
}

impl Group {
    fn specs<'a>(&self, desired: &'a Desired) -> impl Iterator<Item = &'a ServiceSpec> {
        self.slots
            .iter()
            .filter_map(|slot| desired.catalog.services().get(&slot.0))
            .map(|one| &*one.spec)
    }

    /// The name of the image that one of its services wants.
    pub(in crate::peer) fn wanted_image<'a>(&self, desired: &'a Desired) -> Option<&'a str> {
        self.specs(desired).find_map(ServiceSpec::mirror)
    }

    /// A node's report about the image that has any of these volumes.
    pub(in crate::peer) fn replica_on(
        &self,
        known: &Knowledge,
        node: &NodeId,
    ) -> Option<ImageReport> {
        let report = report_of(
            known,
            node,
            self.specs(&known.desired).find_map(ServiceSpec::stack)?,
        )?;
        self.volumes
            .keys()
            .any(|name| report.volumes.contains(name))
            .then_some(report)
    }

    /// The other node on which its app's mirror is at home, if that lacks these volumes.
    pub(in crate::peer) fn mirror_elsewhere(&self, known: &Knowledge) -> Option<NodeId> {
        let (desired, image) = (&known.desired, self.wanted_image(&known.desired)?);
        let lacks_them = |node: &NodeId| self.replica_on(known, node).is_none();
        known.nodes.living_members().find(|node| {
            *node != self.from
                && lacks_them(&self.from)
                && lacks_them(node)
                && report_of(known, node, image).is_some_and(|report| {
                    report.is_primary && !report.volumes.is_disjoint(&Self::names_on(desired, node))
                })
        })
    }

    /// Whether a node says that it has all writes to all volumes that the tasks need.
    pub(in crate::peer) fn is_current_on(&self, known: &Knowledge, node: &NodeId) -> bool {
        self.replica_on(known, node)
            .zip(self.slots.first())
            .is_some_and(|(report, slot)| {
                let volumes =
                    copies::job(&known.desired, slot, self, SnapshotWork::SetAside).volumes;
                report.is_current
                    && volumes
                        .iter()
                        .all(|one| one.is_former || report.volumes.contains(&one.volume.name))
            })
    }
}

/// Refuses to begin mirroring where it could not work.
pub(in crate::peer::orders) fn check(
    desired: &Desired,
    spec: &ServiceSpec,
) -> Result<(), OrderError> {
    let (catalog, Some(image)) = (&desired.catalog, spec.mirror()) else {
        return Ok(());
    };
    let services = catalog
        .services()
        .iter()
        .filter(|(_, one)| one.spec.mirror() == Some(image) || one.spec.name == spec.name);
    let homes = Vec::from_iter(services.clone().filter_map(|(id, _)| {
        catalog
            .home(&(*id, Slot::Number(1)))?
            .node
            .parse::<NodeId>()
            .ok()
    }));
    let is_mirrored = |name: Option<&str>| {
        services.clone().any(|(_, one)| {
            one.spec.mirror().is_some() && name.is_none_or(|name| name == one.spec.name)
        })
    };
    let zone = catalog
        .zone_of(homes.first().unwrap_or(&desired.me()))
        .to_owned();
    let is_manager = |node: &&NodeId| !desired.registry.trust().is_demoted(node);
    let managers = catalog.nodes_in(&zone).iter().filter(is_manager).count();
    let why = if is_mirrored(Some(&spec.name)) {
        return Ok(());
    } else if homes.windows(2).any(|pair| pair[0] != pair[1]) {
        "its data is on several machines. Bring it together first: shoal volume move".to_owned()
    } else if !homes.iter().all(|home| is_manager(&home)) {
        "its data is on a worker, and only managers have replicas".to_owned()
    } else if managers < REPLICAS && !is_mirrored(None) {
        format!("that needs {REPLICAS} managers in one zone, and there are {managers}")
    } else {
        return Ok(());
    };
    Err(OrderError::Volume(format!("can't mirror {image}: {why}")))
}
