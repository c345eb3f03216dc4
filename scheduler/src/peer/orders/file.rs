//! Orders about secrets and configs.

use std::collections::BTreeMap;

use super::draft::Draft;
use crate::{
    file::{PIECE_BYTES_MAX, piece_key},
    order::{NewFile, OrderError},
    payload::{FileRecord, json},
    peer::knowledge::{
        Clock, Desired,
        desired::files::{File, entry_key, sealed_key},
    },
    registry::Key,
    spec::{FileKind, FileReference, FileSpec, ServiceSpec, zone},
    task::FileId,
};

/// The maximum number of bytes that encryption adds to a value.
const ENCRYPTION_BYTES: usize = 64;

pub(super) fn draft_file(
    desired: &Desired,
    clock: &Clock,
    new: NewFile,
) -> Result<Draft, OrderError> {
    let NewFile {
        kind,
        id,
        spec,
        contents,
        digest,
        sealed,
    } = new;
    spec.validate()?;
    if spec.is_per_zone() {
        super::features::require(
            desired,
            zone::FLEET_LEVEL,
            &format!("a {kind} for each zone"),
        )?;
    }
    let limit = kind.bytes_max() + ENCRYPTION_BYTES;
    if contents.len() > limit {
        let size = contents.len();
        return Err(OrderError::TooLarge { size, limit });
    }
    let files = desired.catalog.files();
    if files.named(kind, &spec.name).is_some() || files.get(id).is_some() {
        return Err(OrderError::FileTaken {
            kind,
            name: spec.name,
        });
    }
    let pieces = contents.chunks(PIECE_BYTES_MAX).map(<[u8]>::to_vec);
    let pieces: Vec<Vec<u8>> = pieces.collect();
    let record = FileRecord {
        id,
        created_at: u64::try_from(clock.now.wall.as_millis()).unwrap_or(u64::MAX),
        pieces: u32::try_from(pieces.len()).unwrap_or(u32::MAX),
        digest,
        spec,
    };
    let key = entry_key(kind, &record.spec.name);
    let mut draft = Draft::one(key, json(&record), id.to_string());
    let numbered = (0..).zip(pieces);
    let numbered = numbered.map(|(number, piece)| (piece_key(id, number), Some(piece)));
    draft.writes.extend(numbered);
    if kind == FileKind::Secret {
        let sealed = desired.with_sealed_keys(id, sealed);
        draft.writes.push((sealed_key(id), Some(sealed)));
    }
    Ok(draft)
}

pub(super) fn draft_file_update(
    desired: &Desired,
    id: FileId,
    version: u64,
    spec: FileSpec,
) -> Result<Draft, OrderError> {
    let file = known_file(desired, id)?;
    if file.version != version {
        return Err(OrderError::OutOfSequence);
    }
    spec.validate()?;
    let known = &file.record.spec;
    if spec.is_per_zone() != known.is_per_zone() {
        return Err(OrderError::Unsupported(format!(
            "the label shoal.per can't change: create another {}",
            file.kind
        )));
    }
    let labels = spec.labels;
    let is_same = spec.name == known.name
        && (spec.driver.is_none() || spec.driver == known.driver)
        && (spec.templating.is_none() || spec.templating == known.templating);
    if !is_same {
        return Err(OrderError::OnlyLabelsChange);
    }
    let mut record = file.record.clone();
    record.spec.labels = labels;
    let mut draft = Draft {
        writes: replace_record(desired, file, Some(&record)),
        id: id.to_string(),
        warnings: Vec::new(),
    };
    // Write all parts again. Otherwise a concurrent removal on the other side of a partition could delete some of
    // them.
    for key in parts_of(file) {
        let payload = desired.registry.read(&key);
        let payload = payload.and_then(|signed| signed.write.payload.clone());
        draft
            .writes
            .extend(payload.map(|payload| (key, Some(payload))));
    }
    Ok(draft)
}

pub(super) fn draft_file_removal(desired: &Desired, id: FileId) -> Result<Draft, OrderError> {
    let file = known_file(desired, id)?;
    let is_key = file
        .record
        .spec
        .labels
        .contains_key(crate::volume::KEY_LABEL);
    if is_key
        && desired
            .catalog
            .copies()
            .all()
            .any(|(_, copy)| !copy.snapshot.is_empty())
    {
        return Err(OrderError::Volume(format!(
            "secret {} is the key of the snapshots of volumes. Remove them first: see shoal snapshot ls",
            file.record.spec.name
        )));
    }
    let users = desired.users_of(file);
    if !users.is_empty() {
        return Err(OrderError::FileInUse {
            kind: file.kind,
            name: file.record.spec.name.clone(),
            services: users.into_iter().collect::<Vec<_>>().join(", "),
        });
    }
    let files = desired.catalog.files();
    let is_value = |one: &&File| {
        files
            .placeholder_of(one)
            .is_some_and(|(of, _)| of.record.id == id)
    };
    // Without it, the values would be ordinary files, which any zone may get.
    if let Some(value) = files.of(file.kind).find(is_value) {
        return Err(OrderError::HasData(format!(
            "remove the values of its zones first, such as {}",
            value.record.spec.name
        )));
    }
    let mut writes = replace_record(desired, file, None);
    let parts = parts_of(file);
    let held = parts.filter(|key| desired.registry.read(key).is_some());
    writes.extend(held.map(|key| (key, None)));
    let warning = files.placeholder_of(file).and_then(|(of, zone)| {
        let users = Vec::from_iter(desired.users_of(of)).join(", ");
        let (kind, name) = (file.kind, &of.record.spec.name);
        (!users.is_empty()).then(|| format!("no new task of {users} can start in zone {zone} until it has a value again: shoal {kind} create --zone {zone} {name} FILE"))
    });
    Ok(Draft {
        writes,
        id: id.to_string(),
        warnings: Vec::from_iter(warning),
    })
}

/// The writes that change or remove the record of one file. A write replaces everything in its entry. So if the
/// entry has several files of the same name, each gets an entry of its own. One keeps the name, the others are
/// named by their ids.
fn replace_record(
    desired: &Desired,
    file: &File,
    record: Option<&FileRecord>,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let (files, kind, id) = (desired.catalog.files(), file.kind, file.record.id);
    let name = &file.record.spec.name;
    let mut writes: BTreeMap<Key, Option<Vec<u8>>> = BTreeMap::new();
    let mut left: BTreeMap<FileId, &FileRecord> = BTreeMap::new();
    for (key, beside) in files.entries_of(id) {
        writes.insert(key.clone(), None);
        left.extend(beside.iter().map(|one| (one.record.id, &one.record)));
    }
    left.remove(&id);
    left.extend(record.map(|record| (id, record)));
    // The name must still lead to the same file as before.
    let found = files.named(kind, name).map(|found| found.record.id);
    let found = found.filter(|found| left.contains_key(found));
    let first = found.or_else(|| left.keys().next().copied());
    let named = entry_key(kind, name);
    for (id, record) in left {
        let has_name = Some(id) == first && writes.contains_key(&named);
        let key = match has_name {
            true => named.clone(),
            false => entry_key(kind, &id.to_string()),
        };
        let payload = desired.json_over(&key, record);
        writes.insert(key, payload);
    }
    writes.into_iter().collect()
}

/// The keys of the entries with a file's contents, and with the sealed keys of a secret.
fn parts_of(file: &File) -> impl Iterator<Item = Key> {
    let id = file.record.id;
    let pieces = (0..file.record.pieces).map(move |piece| piece_key(id, piece));
    pieces.chain((file.kind == FileKind::Secret).then(|| sealed_key(id)))
}

fn known_file(desired: &Desired, id: FileId) -> Result<&File, OrderError> {
    let missing = || OrderError::NotFound {
        kind: "secret or config",
        id: id.to_string(),
    };
    desired.catalog.files().get(id).ok_or_else(missing)
}

/// Refuses references to secrets and configs that don't exist, and two references with the same target.
pub(crate) fn check_files(desired: &Desired, spec: &ServiceSpec) -> Result<(), OrderError> {
    let container = spec.container();
    let secrets = container.secrets.iter();
    check_references(
        desired,
        FileKind::Secret,
        secrets.map(|one| (one.secret_id.as_str(), one)),
    )?;
    let configs = container.configs.iter();
    // A config without a file is a credential spec for Windows.
    let configs = configs.filter(|one| one.file.is_some());
    check_references(
        desired,
        FileKind::Config,
        configs.map(|one| (one.config_id.as_str(), one)),
    )
}

fn check_references<'a, R: FileReference + 'a>(
    desired: &Desired,
    kind: FileKind,
    references: impl Iterator<Item = (&'a str, &'a R)>,
) -> Result<(), OrderError> {
    let mut targets: BTreeMap<&str, &str> = BTreeMap::new();
    for (id, reference) in references {
        let name = reference.name();
        if desired.catalog.files().find(kind, id, name).is_none() {
            let name = name.to_owned();
            return Err(OrderError::NoSuchFile { kind, name });
        }
        let target = reference.file().map_or("", |file| file.name.as_str());
        let target = if target.is_empty() { name } else { target };
        if let Some(first) = targets.insert(target, name) {
            return Err(OrderError::FileTarget {
                kind,
                first: first.to_owned(),
                second: name.to_owned(),
                target: target.to_owned(),
            });
        }
    }
    Ok(())
}
