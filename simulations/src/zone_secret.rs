//! A secret with a value for each shop. Its ids follow from the names, so rules know what each machine may get.

use shoal_membership::NodeId;
use shoal_scheduler::{
    order::{NewFile, Order},
    spec::{FileKind, FileSpec, ServiceSpec},
    task::FileId,
};

pub(crate) const NAME: &str = "pin";
/// The secret to which services refer.
pub(crate) const ID: FileId = FileId(7);

pub(crate) fn value_of(zone: &str) -> FileId {
    FileId(
        zone.bytes()
            .fold(ID.0, |id, byte| id.rotate_left(8) ^ u128::from(byte)),
    )
}

/// Creates the secret, or its value for a zone.
pub(crate) fn create(zone: Option<&str>, on: NodeId) -> Order {
    let spec = match zone {
        Some(zone) => FileSpec {
            name: format!("{NAME}.{zone}"),
            ..FileSpec::default()
        },
        None => FileSpec {
            name: NAME.into(),
            labels: [(ServiceSpec::PER_LABEL.into(), "zone".into())].into(),
            ..FileSpec::default()
        },
    };
    Order::CreateFile(Box::new(NewFile {
        kind: FileKind::Secret,
        id: zone.map_or(ID, value_of),
        spec,
        contents: vec![1].into(),
        digest: String::new(),
        sealed: vec![(on, on.as_bytes().to_vec())],
    }))
}
