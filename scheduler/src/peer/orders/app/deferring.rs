//! Puts the signed writes of an order into the steps that publish them, and takes them out again.

use std::sync::Arc;

use shoal_membership::codec;

use super::super::PAYLOAD_BYTES_MAX;
use crate::{
    app::{AppRecord, Step},
    order::OrderError,
    peer::knowledge::Desired,
    registry::{Signed, SignedBytes, Unsigned, kind},
};

/// Signs the writes of any order, and returns those that count at once. The record of an app comes first, because it may
/// keep the new specs from starting.
pub(in crate::peer::orders) fn sign(
    desired: &mut Desired,
    mut draft: Unsigned,
) -> Result<Vec<Arc<Signed>>, OrderError> {
    let last = draft.take_last(kind::APP);
    let mut rest = desired.registry.prepare_drafted(draft);
    let Some(mut last) = last else {
        return Ok(rest);
    };
    let mut record: AppRecord =
        serde_json::from_slice(last.payload.as_deref().unwrap_or_default()).unwrap_or_default();
    let mut due = Vec::new();
    if let Some(operation) = &mut record.operation {
        for (index, step) in operation.steps.iter_mut().enumerate() {
            let Step::Apply { services, writes } = step else {
                continue;
            };
            let own = rest.extract_if(.., |one| {
                services.is_empty()
                    || (one.write.key.kind == kind::SERVICE
                        && services.contains(&one.write.key.name))
            });
            match index < operation.done {
                true => due.extend(own),
                false => writes.extend(own.map(|signed| packed(&signed))),
            }
        }
        last.payload = desired.json_over(&last.key, &record);
    }
    // Later steps add notes and snapshots.
    let (size, limit) = (
        last.payload.as_ref().map_or(0, Vec::len),
        PAYLOAD_BYTES_MAX / 8 * 7,
    );
    if size > limit {
        return Err(OrderError::TooLarge { size, limit });
    }
    Ok([vec![desired.registry.sign_own(last)], due, rest].concat())
}

/// Most of a write is JSON, which this keeps short.
fn packed(signed: &Signed) -> String {
    codec::encode(&signed.to_bytes())
        .into_iter()
        .map(char::from)
        .collect()
}

/// `None`: the text is no write.
pub(in crate::peer) fn unpacked(text: &str) -> Option<Signed> {
    let bytes: Option<Vec<u8>> = text.chars().map(|one| one.try_into().ok()).collect();
    codec::decode::<SignedBytes>(&bytes?).ok()?.open().ok()
}
