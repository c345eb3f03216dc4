//! The table of `shoal status` with the room that protection takes on the machines of this zone.

use std::time::Duration;

use futures_util::future::join_all;
use shoal_api_types::jobs::{DataJob, DiskUse};
use shoal_options::size;

use crate::{format::table::align, restoring, session::Session};

/// The status must not wait for a slow machine.
const PATIENCE: Duration = Duration::from_secs(1);
/// Less is not worth a line.
const BYTES_MIN: u64 = 1 << 20;
/// Less is not worth freeing.
const ADVICE_BYTES_MIN: u64 = 1 << 30;
const ADVICE: &str = "To free room: shoal snapshot ls, then shoal snapshot rm. shoal volume ls lists outdated copies.\nTo use another disk, set SHOAL_STORAGE_DIR for that machine's agent.\n";

/// `None`: there is nothing to show, or the user may not know.
pub(crate) async fn table(session: &Session) -> Option<String> {
    let (me, machines) = (
        crate::tasks::own_node(session).await.ok()?,
        restoring::machines(session).await.ok()?,
    );
    let zone = machines.iter().find(|one| one.id == me)?.zone();
    let asking = machines
        .iter()
        .filter(|one| one.is_up() && one.may_keep_copies() && one.zone() == zone)
        .map(async |machine| {
            let used: DiskUse = tokio::time::timeout(
                PATIENCE,
                restoring::job(session, Some(&machine.id), &DataJob::DiskUse),
            )
            .await
            .ok()?
            .ok()?;
            let sizes = Some([used.standbys, used.snapshots, used.replicas])
                .filter(|all| all.iter().any(|bytes| *bytes >= BYTES_MIN))?;
            let row = format!("on {}\t{}", machine.name, sizes.map(size::show).join("\t"));
            Some((row, sizes.iter().any(|bytes| *bytes >= ADVICE_BYTES_MIN)))
        });
    let (mut rows, are_large): (Vec<_>, Vec<_>) =
        join_all(asking).await.into_iter().flatten().unzip();
    let advice = if are_large.contains(&true) {
        ADVICE
    } else {
        ""
    };
    rows.sort();
    rows.insert(0, "ROOM\tSTANDBYS\tSNAPSHOTS\tREPLICAS".to_owned());
    (rows.len() > 1).then(|| format!("\n{}{advice}", align(&rows)))
}
