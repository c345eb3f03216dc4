//! Secrets: encrypts their values, opens them for tasks, and recognises a value without decrypting it.
//!
//! Each value is encrypted once, with ChaCha20-Poly1305 and its own key. HPKE (RFC 9180: X25519, HKDF-SHA256,
//! ChaCha20-Poly1305) then seals this key to nodes. It uses the nodes' identity keys, in their Montgomery form. All
//! nodes keep the encrypted value, but only nodes to which the key was sealed can read it. `shoal_scheduler::file` says
//! which nodes these are.
//!
//! A value is in plain text only in clients' requests, here, and in the task's tmpfs. No type that contains a value can
//! be printed, and no order contains a value in plain text.
//!
//! A stolen node, or its disk with the node's key, gives away the values of all secrets that were ever sealed to the
//! node, even if the node lost its access later. Of all other secrets it gives away names, labels, sizes and a
//! salted Argon2id digest. An attacker can test guesses against the digest; each guess costs 7 MiB and about 20 ms.

#![expect(missing_docs, reason = "public only for the other crates of a node")]

mod cipher;
mod digest;
mod seal;

use std::collections::BTreeMap;

use shoal_host::entropy;
use shoal_membership::{NodeId, PublicKey, SecretKey};
use shoal_scheduler::{
    access::machine_files,
    file::{SealedKeys, TaskFile},
    order::{NewFile, Order},
    spec::{FileKind, FileSpec},
    task::FileId,
    view::{ClusterView, FileView},
};
use zeroize::Zeroizing;

use self::cipher::DataKey;
pub use self::digest::digest_matches;

/// Why a secret can't be sealed or opened. The texts never contain a value.
#[derive(Debug, thiserror::Error)]
pub enum VaultError {
    #[error(transparent)]
    Randomness(#[from] std::io::Error),
    #[error("this node's key can't open secret {0}: create the secret again under another name")]
    Closed(String),
    #[error("secret {0} is damaged: create it again under another name")]
    Damaged(String),
    #[error("can't encrypt the secret: its value is too long")]
    TooLong,
}

/// An encrypted value, its digest, and its key sealed to each reader.
pub struct Sealed {
    pub contents: Vec<u8>,
    pub digest: String,
    pub keys: SealedKeys,
}

/// Encrypts a value for these nodes. Takes about 20 ms.
pub fn encrypt(
    id: FileId,
    value: &[u8],
    readers: &[(NodeId, PublicKey)],
) -> Result<Sealed, VaultError> {
    let key = DataKey::random()?;
    Ok(Sealed {
        contents: key.encrypt(id, value)?,
        digest: digest::of(value)?,
        keys: seal_to(id, &key, readers)?,
    })
}

/// The order that creates a secret which only managers can open. `name` makes the secret's name from its id.
pub async fn order_for_managers(
    view: &ClusterView,
    name: impl FnOnce(FileId) -> String,
    labels: BTreeMap<String, String>,
    value: Zeroizing<Vec<u8>>,
) -> Result<Order, String> {
    let id = entropy::bytes().map_err(|error| error.to_string())?;
    let (id, mut readers) = (machine_files::id(u128::from_le_bytes(id)), managers(view));
    // The key of a zone must not reach the managers of other shops.
    readers.retain(|(node, _)| {
        !(labels.contains_key(shoal_scheduler::spec::zone::LABEL) && view.is_distant(*node))
    });
    // An edit is only for the nodes that can open the files which it replaces.
    if let Some(edited) = labels
        .get(FileSpec::EDIT_LABEL)
        .and_then(|id| view.secrets.get(&id.parse().ok()?))
    {
        readers.retain(|(node, _)| *node == view.this_node || edited.readers.contains(node));
    }
    let sealed = tokio::task::spawn_blocking(move || encrypt(id, &value, &readers));
    let sealed = sealed.await.map_err(|error| error.to_string())?;
    let sealed = sealed.map_err(|error| error.to_string())?;
    Ok(Order::CreateFile(Box::new(NewFile {
        kind: FileKind::Secret,
        id,
        spec: FileSpec {
            name: machine_files::name(&name(id)),
            labels,
            ..FileSpec::default()
        },
        contents: sealed.contents.into(),
        digest: sealed.digest,
        sealed: sealed.keys,
    })))
}

/// The ids and keys of all managers.
pub fn managers(view: &ClusterView) -> Vec<(NodeId, PublicKey)> {
    let managers = view.nodes.values().filter(|node| !node.is_demoted);
    managers.map(|node| (node.id, node.key)).collect()
}

fn seal_to(
    id: FileId,
    key: &DataKey,
    readers: &[(NodeId, PublicKey)],
) -> Result<SealedKeys, VaultError> {
    let mut keys = SealedKeys::new();
    for (node, public) in readers {
        match seal::seal(id, key, public)? {
            Some(sealed) => keys.push((*node, sealed)),
            None => tracing::warn!(%node, "can't seal a secret to a node: its key is invalid"),
        }
    }
    Ok(keys)
}

/// Opens secrets with this node's key.
pub struct Vault {
    secret: SecretKey,
}

impl Vault {
    pub fn new(secret: SecretKey) -> Self {
        Self { secret }
    }

    /// The contents of a task's config, or the decrypted value of its secret.
    pub fn open(&self, file: &TaskFile) -> Result<Zeroizing<Vec<u8>>, VaultError> {
        let held = file.contents.bytes();
        if file.kind == FileKind::Config {
            return Ok(Zeroizing::new(held));
        }
        let sealed = file.sealed_key.as_deref().unwrap_or_default();
        self.open_secret(file.id, &file.name, sealed, &held)
    }

    /// The decrypted value of a secret in the view. The error is for users.
    pub fn open_view(&self, secret: &FileView) -> Result<Zeroizing<Vec<u8>>, String> {
        let name = &secret.spec.name;
        let parts = secret.contents.as_ref().zip(secret.own_key.as_ref());
        let (contents, sealed) =
            parts.ok_or_else(|| format!("this node has not got secret {name} yet"))?;
        let value = self.open_secret(secret.id, name, sealed, &contents.bytes());
        value.map_err(|error| error.to_string())
    }

    /// The decrypted value of a secret. `sealed`: its key, as it was sealed to this node.
    pub fn open_secret(
        &self,
        id: FileId,
        name: &str,
        sealed: &[u8],
        contents: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, VaultError> {
        let key = seal::open(id, sealed, &self.secret);
        let key = key.ok_or_else(|| VaultError::Closed(name.to_owned()))?;
        let value = key.decrypt(id, contents);
        value.ok_or_else(|| VaultError::Damaged(name.to_owned()))
    }

    /// Encrypts a value that only this node opens, and that belongs to no secret.
    pub fn lock(&self, value: &[u8]) -> Result<Vec<u8>, VaultError> {
        let key = DataKey::random()?;
        let sealed = seal::seal(FileId(0), &key, &self.secret.public())?.unwrap_or_default();
        Ok(shoal_membership::codec::encode(&(
            sealed,
            key.encrypt(FileId(0), value)?,
        )))
    }

    /// Opens the result of [`Self::lock`]. `None`: it is damaged, or is another node's.
    pub fn unlock(&self, locked: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let (sealed, contents): (Vec<u8>, Vec<u8>) =
            shoal_membership::codec::decode(locked).ok()?;
        self.open_secret(FileId(0), "", &sealed, &contents).ok()
    }

    /// Seals a secret's key to more nodes. `own` is that key as it was sealed to this node. None if this node can't
    /// open it or can't seal it again.
    pub fn seal_more(
        &self,
        id: FileId,
        own: &[u8],
        readers: &[(NodeId, PublicKey)],
    ) -> Option<SealedKeys> {
        let key = seal::open(id, own, &self.secret)?;
        match seal_to(id, &key, readers) {
            Ok(keys) => Some(keys),
            Err(error) => {
                tracing::error!(%error, secret = %id, "can't seal a secret to more nodes");
                None
            }
        }
    }
}

/// Random bytes from the operating system, fit for keys.
fn random() -> Result<Zeroizing<[u8; 32]>, VaultError> {
    let mut bytes = Zeroizing::new([0; 32]);
    entropy::fill(bytes.as_mut())?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: FileId = FileId(7);

    fn node(seed: u8) -> (SecretKey, (NodeId, PublicKey)) {
        let secret = SecretKey::from_seed(&[seed; 32]);
        let public = secret.public();
        (secret, (public.node_id(), public))
    }

    #[test]
    fn only_nodes_that_a_secret_was_sealed_to_can_open_it() {
        let ((one, to_one), (two, to_two), (three, _)) = (node(1), node(2), node(3));
        let sealed = encrypt(ID, b"s3cret value", &[to_one]).unwrap();
        let contents = sealed.contents.clone();
        assert!(!contents.windows(6).any(|part| part == b"s3cret"));
        let open = |secret: &SecretKey, sealed_key: &[u8], contents: &[u8]| {
            let key = seal::open(ID, sealed_key, secret)?;
            key.decrypt(ID, contents)
        };
        let key = &sealed.keys[0].1;
        assert_eq!(
            open(&one, key, &contents).unwrap().as_slice(),
            b"s3cret value"
        );
        assert!(open(&two, key, &contents).is_none());
        // A node that can open the secret can seal it to others.
        let more = Vault::new(one).seal_more(ID, key, &[to_two]).unwrap();
        assert_eq!(
            open(&two, &more[0].1, &contents).unwrap().as_slice(),
            b"s3cret value"
        );
        assert!(Vault::new(three).seal_more(ID, key, &[to_two]).is_none());
        // The key opens no other secret, and no value that was changed.
        assert!(seal::open(FileId(8), key, &two).is_none());
        let mut changed = contents.clone();
        changed[20] ^= 1;
        assert!(open(&two, &more[0].1, &changed).is_none());
        assert!(open(&two, &more[0].1, &[]).is_none());
        assert!(open(&two, &[], &contents).is_none());
    }

    #[test]
    fn a_value_is_recognised_by_its_digest() {
        let sealed = encrypt(ID, b"hunter2", &[]).unwrap();
        assert!(digest_matches(&sealed.digest, b"hunter2"));
        assert!(!digest_matches(&sealed.digest, b"hunter3"));
        assert!(!digest_matches("", b""));
        assert!(!digest_matches("zz", b"hunter2"));
        let again = encrypt(ID, b"hunter2", &[]).unwrap();
        assert_ne!(again.digest, sealed.digest, "each digest has its own salt");
    }
}
