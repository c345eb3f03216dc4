//! Methods with which drivers read what a peer knows about zones, and add to it.

use std::collections::BTreeMap;

use super::{Peer, leases, orders::visit::Visit, viewing};
use crate::{
    observed::Topic,
    order::OrderError,
    registry::{JoinTerms, kind},
    view::{PendingSlot, ZoneView},
    volume::{KnownMove, KnownVolume},
};

impl Peer {
    /// The state of each zone.
    #[must_use]
    pub fn zones(&self) -> Vec<ZoneView> {
        let mut zones = viewing::zones::all(&self.known, &self.other_zones);
        for zone in &mut zones {
            zone.voters = leases::voters_of_zone(&self.known, &zone.name);
        }
        zones
    }

    /// Whether this node gets the tasks and data entries that a zone has of services for each zone.
    #[must_use]
    pub fn follows(&self, zone: &str) -> bool {
        self.known.desired.follows(zone)
    }

    /// Reads the placement and the data of the services for each zone as a zone has them. `None`: this node's own zone.
    ///
    /// # Errors
    /// If the zone does not exist, or this node does not [follow](Self::follows) it.
    pub fn in_zone<T>(
        &mut self,
        zone: Option<&str>,
        read: impl FnOnce(&Self) -> T,
    ) -> Result<T, OrderError> {
        let visit = Visit::begin(&mut self.known, zone)?;
        let answer = read(self);
        visit.end(&mut self.known);
        Ok(answer)
    }

    /// The slots without a task, as the view has them.
    #[must_use]
    pub fn pending(&self) -> Vec<PendingSlot> {
        viewing::pending_slots(&self.known)
    }

    /// What [`Self::volumes`] and [`Self::moves`] lack: for each other zone, those of the services for each zone. They are as
    /// old as the last view.
    pub fn data_of_other_zones(&self) -> impl Iterator<Item = (&[KnownVolume], &[KnownMove])> {
        self.other_zones
            .0
            .values()
            .map(|zone| (&zone.volumes[..], &zone.moves[..]))
    }

    /// Tells the head office what this machine uses: see [`Topic::ZONE_USAGE`]. The next input sends it.
    pub fn report_usage(&mut self, body: Vec<u8>) {
        if self.known.desired.catalog.is_fleet() {
            self.known.life.idle_until = None;
            self.out.publish(&mut self.known, Topic::ZONE_USAGE, body);
        }
    }

    /// Ends the pause in the search for other zones, because the driver has new addresses.
    pub fn search_again(&mut self) {
        self.members.linking.hurry(self.known.clock.now.monotonic);
        self.known.life.idle_until = None;
    }

    /// The terms of the join tokens, by the tokens' ids.
    #[must_use]
    pub fn token_terms(&self) -> BTreeMap<String, JoinTerms> {
        let tokens = self.registry().of_kind("default", kind::TOKEN);
        tokens
            .map(|(key, _, signed)| {
                (
                    key.name.clone(),
                    JoinTerms::read(signed.write.payload.as_deref()),
                )
            })
            .collect()
    }

    /// The zones of the join tokens that have one, by the tokens' ids.
    #[must_use]
    pub fn token_zones(&self) -> BTreeMap<String, String> {
        self.token_terms()
            .into_iter()
            .filter_map(|(id, terms)| Some((id, terms.zone?)))
            .collect()
    }

    /// Whether a machine without [`FLEET_LEVEL`](crate::spec::zone::FLEET_LEVEL) would get the cluster wrong, if it joined with
    /// this token. For example, it would take a worker for a manager.
    #[must_use]
    pub fn needs_fleet_level(&self, token: &str) -> bool {
        use crate::spec::FileKind;
        let catalog = &self.known.desired.catalog;
        let mut admissions = self.registry().of_kind("system", kind::MEMBER);
        let mut files = [FileKind::Secret, FileKind::Config]
            .into_iter()
            .flat_map(|kind| catalog.files().of(kind));
        self.token_terms()
            .get(token)
            .is_some_and(|terms| terms.is_worker)
            || admissions
                .any(|(_, _, signed)| JoinTerms::read(signed.write.payload.as_deref()).is_worker)
            || files.any(|file| file.record.spec.is_per_zone())
            || catalog
                .services()
                .values()
                .any(|one| one.spec.is_per_zone() && one.spec.mode.is_job())
    }
}
