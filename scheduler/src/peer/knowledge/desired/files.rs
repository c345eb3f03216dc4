//! Secrets and configs, decoded from the registry.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::{NodeId, codec};

use super::Desired;
use crate::{
    file::{Contents, Sealed, SealedKeys, piece_key},
    payload::FileRecord,
    registry::{Entry, Key, Registry, kind},
    spec::{FileKind, FileReference, ServiceSpec, namespace},
    task::FileId,
};

/// The maximum number of pieces of a file.
const PIECES_MAX: u32 = 4;

/// A secret or a config.
#[derive(Clone, Debug)]
pub(crate) struct File {
    pub(crate) kind: FileKind,
    pub(crate) record: FileRecord,
    pub(crate) version: u64,
    pub(crate) updated_at: Duration,
}

impl File {
    /// Whether it is a revision of an app's stored files. Clients give these names such as `shop.files-3-1a2b`.
    pub(crate) fn is_revision(&self) -> bool {
        let id = self.record.spec.name.rsplit_once(".files-");
        let parts = id.and_then(|(_, id)| id.split_once('-'));
        self.kind == FileKind::Secret
            && parts.is_some_and(|(number, random)| {
                number.parse::<u64>().is_ok()
                    && random.len() == 4
                    && u16::from_str_radix(random, 16).is_ok()
            })
    }
}

/// All secrets and configs. Two of them may have the same name if they were created on two sides of a partition.
/// Each service then uses the one from its own side.
#[derive(Clone, Debug, Default)]
pub(crate) struct Files {
    /// The files in each entry. The first is the one that the entry's name leads to.
    entries: BTreeMap<Key, Vec<File>>,
    /// The entries about each file. There are several if it was changed on two sides of a partition.
    keys: BTreeMap<FileId, BTreeSet<Key>>,
}

/// The key of the entry with a file's record.
pub(crate) fn entry_key(kind: FileKind, name: &str) -> Key {
    match kind {
        FileKind::Secret => Key::of(kind::SECRET, name),
        FileKind::Config => Key::of(kind::CONFIG, name),
    }
}

pub(crate) fn sealed_key(secret: FileId) -> Key {
    Key::system(kind::SEALED, secret.to_string())
}

impl Files {
    pub(crate) fn get(&self, id: FileId) -> Option<&File> {
        let files = self.entries.get(self.keys.get(&id)?.first()?)?;
        files.iter().find(|file| file.record.id == id)
    }

    pub(crate) fn of(&self, kind: FileKind) -> impl Iterator<Item = &File> {
        let all = self.keys.keys().filter_map(|id| self.get(*id));
        all.filter(move |file| file.kind == kind)
    }

    pub(crate) fn named(&self, kind: FileKind, name: &str) -> Option<&File> {
        let files = self.entries.get(&entry_key(kind, name));
        let first = files.and_then(|files| files.first());
        let first = first.filter(|file| file.record.spec.name == name);
        first.or_else(|| self.of(kind).find(|file| file.record.spec.name == name))
    }

    /// Names that several secrets or several configs share.
    pub(crate) fn names_used_twice(&self) -> BTreeSet<(FileKind, &str)> {
        let mut seen = BTreeSet::new();
        let all = self.keys.keys().filter_map(|id| self.get(*id));
        let names = all.map(|file| (file.kind, file.record.spec.name.as_str()));
        names.filter(|name| !seen.insert(*name)).collect()
    }

    /// The file that a service refers to. The name only counts if the service gives no id. Otherwise a task could get
    /// the value of another file with the same name.
    pub(crate) fn find(&self, kind: FileKind, id: &str, name: &str) -> Option<&File> {
        if id.is_empty() {
            return self.named(kind, name);
        }
        let found = self.get(id.parse().ok()?);
        // The grants check only the name, so the id must not lead out of the name's namespace.
        let is_inside = |file: &File| {
            namespace::of(name).is_none_or(|own| namespace::of(&file.record.spec.name) == Some(own))
        };
        found.filter(|file| file.kind == kind && is_inside(file))
    }

    /// If a file is the value of one zone: the file to which services refer in its place, and that zone.
    pub(crate) fn placeholder_of<'a>(&'a self, file: &'a File) -> Option<(&'a File, &'a str)> {
        let (name, zone) = file.record.spec.name.rsplit_once('.')?;
        Some((
            self.named(file.kind, name)
                .filter(|one| one.record.spec.is_per_zone())?,
            zone,
        ))
    }

    /// The entries about a file, each with all files in it.
    pub(crate) fn entries_of(&self, id: FileId) -> impl Iterator<Item = (&Key, &Vec<File>)> {
        let keys = self.keys.get(&id).into_iter().flatten();
        keys.filter_map(|key| self.entries.get_key_value(key))
    }

    /// Decodes a changed entry.
    pub(crate) fn refresh(&mut self, registry: &Registry, key: &Key) {
        for file in self.entries.remove(key).into_iter().flatten() {
            let keys = self.keys.entry(file.record.id).or_default();
            keys.remove(key);
            if keys.is_empty() {
                self.keys.remove(&file.record.id);
            }
        }
        let files = registry.entry(key).map(|entry| read(key, entry));
        let files = files.unwrap_or_default();
        for file in &files {
            let keys = self.keys.entry(file.record.id).or_default();
            keys.insert(key.clone());
        }
        if !files.is_empty() {
            self.entries.insert(key.clone(), files);
        }
    }
}

/// The files in an entry. There are several if two sides of a partition used the same name. The first is the one
/// that all nodes show under that name.
fn read(key: &Key, entry: &Entry) -> Vec<File> {
    let winner = entry.winner().map(|winner| winner.hash);
    let mut siblings = entry.siblings();
    siblings.sort_by_key(|signed| (Some(signed.hash) != winner, signed.hash));
    let mut files: Vec<File> = Vec::new();
    for written in siblings {
        let payload = written.write.payload.as_deref().unwrap_or_default();
        let Ok(record) = serde_json::from_slice::<FileRecord>(payload) else {
            continue;
        };
        // Honest authors validate the record, hostile ones may not.
        let is_proper = is_entry_of(key, &record) && record.spec.validate().is_ok();
        if is_proper && files.iter().all(|file| file.record.id != record.id) {
            files.push(File {
                kind: match key.kind.as_str() {
                    kind::SECRET => FileKind::Secret,
                    _ => FileKind::Config,
                },
                version: entry.version(),
                updated_at: written.write.stamp.as_wall(),
                record,
            });
        }
    }
    files
}

/// Whether an entry may hold this record. The entry's name must be the file's name or id. The id is used if another
/// file has the same name.
fn is_entry_of(key: &Key, record: &FileRecord) -> bool {
    key.name == record.spec.name || key.name == record.id.to_string()
}

/// The contents of a file. `None`: some pieces are missing.
pub(super) fn contents_in(registry: &Registry, record: &FileRecord) -> Option<Contents> {
    let pieces = (0..record.pieces.min(PIECES_MAX)).map(|piece| piece_key(record.id, piece));
    let pieces: Option<Vec<_>> = pieces.map(|key| registry.read(&key)).collect();
    pieces.map(Contents::new)
}

impl Desired {
    /// See [`contents_in`].
    pub(crate) fn contents_of(&self, record: &FileRecord) -> Option<Contents> {
        contents_in(&self.registry, record)
    }

    /// The key of a secret's contents, sealed to each node that can open it. Concurrent writes are merged.
    pub(crate) fn sealed_keys(&self, secret: FileId) -> BTreeMap<NodeId, Vec<u8>> {
        let entry = self.registry.entry(&sealed_key(secret));
        let siblings = entry.map(Entry::siblings).unwrap_or_default();
        let payloads = siblings.iter().filter_map(|one| one.write.payload.as_ref());
        payloads
            .filter_map(|payload| codec::decode::<Sealed>(payload).ok())
            .flat_map(|sealed| sealed.keys)
            .collect()
    }

    /// The node that took the order to create a file.
    pub(crate) fn creator_of(&self, file: &File) -> Option<NodeId> {
        let (key, _) = self.catalog.files().entries_of(file.record.id).next()?;
        let history = self.registry.read(key)?.write.history();
        // After many changes of its labels, the history lacks that order.
        let creation = history.iter().rfind(|order| !order.existed);
        creation.or(history.first()).map(|order| order.node)
    }

    /// The new payload for the entry with a secret's keys. Fields of newer versions are kept.
    pub(crate) fn with_sealed_keys(&self, secret: FileId, keys: SealedKeys) -> Vec<u8> {
        let written = self.registry.read(&sealed_key(secret));
        let payload = written.and_then(|signed| signed.write.payload.clone());
        let sealed = payload.and_then(|payload| codec::decode::<Sealed>(&payload).ok());
        let unknown = sealed.unwrap_or_default().unknown;
        codec::encode(&Sealed { keys, unknown })
    }

    /// The names of the services that use a file.
    pub(crate) fn users_of(&self, file: &File) -> BTreeSet<String> {
        let services = self.catalog.services().values();
        let users = services.filter(|service| {
            // During an update, or if it has stopped half way, tasks may still start with the previous spec.
            let previous = service.previous.as_ref();
            let previous = previous.filter(|_| service.unfinished().is_some());
            let mut specs = std::iter::once(&service.spec).chain(previous.map(|one| &one.spec));
            specs.any(|spec| self.uses(spec, file))
        });
        users.map(|service| service.spec.name.clone()).collect()
    }

    /// Whether a spec refers to a file.
    pub(crate) fn uses(&self, spec: &ServiceSpec, file: &File) -> bool {
        let name = file.record.spec.name.as_str();
        self.runs_with(spec, file)
            || (file.kind == FileKind::Secret && spec.dns_secret() == Some(name))
    }

    /// Whether the nodes that run a spec need a file.
    pub(crate) fn runs_with(&self, spec: &ServiceSpec, file: &File) -> bool {
        let files = self.catalog.files();
        let is_it = |id: &str, name: &str| {
            let found = files.find(file.kind, id, name);
            found.is_some_and(|found| found.record.id == file.record.id)
        };
        let container = spec.container();
        match file.kind {
            FileKind::Secret => {
                let mut secrets = container.secrets.iter();
                secrets.any(|one| is_it(&one.secret_id, one.name()))
                    || spec.certificate().is_some_and(|name| is_it("", name))
            }
            FileKind::Config => {
                let mut configs = container.configs.iter();
                configs.any(|one| is_it(&one.config_id, one.name()))
            }
        }
    }
}
