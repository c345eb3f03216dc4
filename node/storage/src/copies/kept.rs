//! Lists, checks and deletes the copies that this machine keeps.

use shoal_api_types::jobs::KeptCopy;
use shoal_scheduler::volume::CopyFailure;

use crate::{
    snapshots::{checking::Extent, keeping, repairing},
    standbys::{Standbys, upkeep},
};

/// Also returns why some repositories can't be read. `service`: only the copies of this service.
pub(crate) async fn list(
    standbys: &Standbys,
    service: Option<&str>,
) -> (Vec<KeptCopy>, Vec<String>) {
    let (mut found, warnings) = keeping::list(&standbys.machine, service).await;
    found.extend(upkeep::list(standbys, service).await);
    (found, warnings)
}

pub(crate) async fn remove(standbys: &Standbys, copy: &str) -> Result<(), CopyFailure> {
    match standbys.standby_with(copy).await {
        Some(held) => upkeep::delete(&standbys.machine, &held).await,
        None => keeping::remove(&standbys.machine, copy).await,
    }
}

/// Reads all copies of this machine in full, or those of one service. Returns each slot with what is wrong.
pub(crate) async fn verify_all(
    standbys: &Standbys,
    service: Option<&str>,
) -> Vec<(String, Option<String>)> {
    let mut results = std::collections::BTreeMap::new();
    for (name, _) in keeping::of_service(&standbys.machine, service) {
        let error = repairing::verify(&standbys.machine, &name, Extent::All)
            .await
            .err();
        results.insert(
            name,
            error.map(|error| {
                if error.is_of_damaged_copy() {
                    "damaged".to_owned()
                } else {
                    error.failure.reason
                }
            }),
        );
    }
    for (name, trouble) in upkeep::verify_all(standbys, service).await {
        let known = results.entry(name).or_default();
        *known = trouble.or(known.take());
    }
    results
        .into_iter()
        .map(|(name, words)| {
            (
                name.rsplit('/').next().unwrap_or_default().to_owned(),
                words,
            )
        })
        .collect()
}
