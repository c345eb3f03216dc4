//! The secrets of a backup.
//!
//! In a locked cluster, no machine may learn a secret that its tasks don't need. So the machines never keep the user's
//! password. They get two values that are derived from it: a second password for restic, and a public key. A node that
//! can open a secret seals it to that key, and only the user's password opens it again.

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shoal_membership::{PublicKey, SecretKey};
use shoal_scheduler::{
    task::FileId,
    view::{ClusterView, FileView, NodeStatus},
    volume::CopyFailure,
};
use zeroize::Zeroizing;

use crate::{files, machine::Machine, schedule, vault, vault::Vault, wire, wire::Request};

/// A secret's value that only the user's password opens. Both texts are base64.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SealedValue {
    id: FileId,
    key: String,
    contents: String,
}

/// What is derived from the user's password. Stored backups depend on these steps.
pub(super) struct Derived {
    pub(super) password: String,
    pub(super) key: SecretKey,
}

impl Derived {
    /// `repository`: its id, which serves as the salt.
    pub(super) async fn of(password: &str, repository: &str) -> Result<Self, CopyFailure> {
        let (password, salt) = (Zeroizing::new(password.to_owned()), repository.to_owned());
        let deriving = files::blocking(move || {
            let mut root = Zeroizing::new([0; 32]);
            let argon = argon2::Params::new(32 << 10, 3, 1, None).map(|costs| {
                argon2::Argon2::new(argon2::Algorithm::Argon2id, argon2::Version::V0x13, costs)
            });
            let hashed = argon.and_then(|argon| {
                argon.hash_password_into(password.as_bytes(), salt.as_bytes(), root.as_mut())
            });
            hashed.map_err(|error| std::io::Error::other(error.to_string()))?;
            Ok(Self {
                password: hex::encode(blake3::derive_key(
                    "shoal 2026 password of machines for backups",
                    &*root,
                )),
                key: SecretKey::from_seed(&blake3::derive_key(
                    "shoal 2026 key for secrets in backups",
                    &*root,
                )),
            })
        });
        deriving.await.map_err(|error| {
            CopyFailure::lasting(format!("can't derive keys from the password: {error}"))
        })
    }

    /// Replaces a sealed value with the plain one, in base64.
    pub(super) fn unseal(&self, data: &mut Value) -> Result<(), CopyFailure> {
        let open = || {
            let sealed = SealedValue::deserialize(&*data).ok()?;
            let (key, contents) = (
                BASE64.decode(sealed.key).ok()?,
                BASE64.decode(sealed.contents).ok()?,
            );
            Vault::new(self.key.clone())
                .open_secret(sealed.id, "", &key, &contents)
                .ok()
        };
        let wrong = || {
            CopyFailure::lasting(
                "the secrets in this backup need the password with which its schedule was set"
                    .to_owned(),
            )
        };
        *data = BASE64.encode(open().ok_or_else(wrong)?).into();
        Ok(())
    }
}

fn value_of(machine: &Machine, secret: FileId) -> Result<Zeroizing<Vec<u8>>, CopyFailure> {
    let secret = machine.view.borrow().secrets.get(&secret).cloned();
    let secret = secret.ok_or_else(|| CopyFailure::lasting("the secret was removed".to_owned()))?;
    machine
        .vault
        .open_view(&secret)
        .map_err(CopyFailure::lasting)
}

/// The value of a secret that this node can open, in base64.
pub(crate) fn open_here(machine: &Machine, secret: FileId) -> Result<Value, CopyFailure> {
    Ok(BASE64.encode(value_of(machine, secret)?).into())
}

/// The same as a [`SealedValue`], for the key of the schedule.
pub(crate) fn seal_here(machine: &Machine, id: FileId) -> Result<Value, CopyFailure> {
    let key = schedule::current(machine)
        .and_then(|(_, schedule)| schedule.sealing_key)
        .map(PublicKey::from_bytes);
    let key = key.ok_or_else(|| {
        CopyFailure::lasting(
            "the schedule is not one for a locked cluster: set it again".to_owned(),
        )
    })?;
    let sealed = vault::encrypt(id, &value_of(machine, id)?, &[(key.node_id(), key)])
        .map_err(|error| CopyFailure::lasting(error.to_string()))?;
    let key = sealed
        .keys
        .first()
        .map(|(_, key)| BASE64.encode(key))
        .unwrap_or_default();
    Ok(serde_json::json!(SealedValue {
        id,
        key,
        contents: BASE64.encode(sealed.contents)
    }))
}

/// Gets the value of a secret from any manager that can open it.
pub(super) async fn fetch(
    machine: &Machine,
    view: &ClusterView,
    file: &FileView,
    seals: bool,
) -> Result<Value, CopyFailure> {
    let (secret, readers) = (
        file.id,
        file.readers.iter().filter_map(|node| view.nodes.get(node)),
    );
    let request = if seals {
        Request::SealSecret { secret }
    } else {
        Request::OpenSecret { secret }
    };
    let mut readers = Vec::from_iter(
        readers
            .filter(|node| node.status == NodeStatus::Ready && !node.is_demoted)
            .map(|node| node.id),
    );
    readers.sort_by_key(|node| *node != view.this_node);
    let mut value = Err(CopyFailure::lasting(
        "no manager that is up can open it".to_owned(),
    ));
    for node in readers {
        value = match node == view.this_node {
            true if seals => seal_here(machine, secret),
            true => open_here(machine, secret),
            false => wire::ask(machine, node, &request).await,
        };
        if value.is_ok() {
            break;
        }
    }
    value
}

/// Like [`fetch`], but decoded.
pub(crate) async fn open_anywhere(
    machine: &Machine,
    file: &FileView,
) -> Result<Zeroizing<Vec<u8>>, CopyFailure> {
    let view = machine.view.borrow().clone();
    let value = BASE64.decode(
        fetch(machine, &view, file, false)
            .await?
            .as_str()
            .unwrap_or_default(),
    );
    value
        .map(Zeroizing::new)
        .map_err(|_| CopyFailure::lasting("its value can't be read".to_owned()))
}
