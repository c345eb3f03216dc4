//! Looks up the networks, secrets and configs that options name, because the spec of a service needs their ids.

use serde_json::{Value, json};
use shoal_api_types::objects::{File, Network, Service, spec};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use shoal_scheduler::spec::NetworkAttachment;

use crate::{file, file::Kind, session::Session};

/// Converts the values of `--network` to attachments for the spec. A value is a name, or `name=NET,alias=A`.
pub(super) async fn networks(session: &Session, texts: &[String]) -> Result<Vec<Value>, CliError> {
    let mut attached = Vec::new();
    for text in texts {
        let (mut name, mut aliases) = (text.as_str(), Vec::new());
        for part in text.split(',') {
            match part.split_once('=') {
                Some(("name", value)) => name = value,
                Some(("alias", value)) => aliases.push(value),
                Some((key, _)) => {
                    return Err(CliError::usage(format!(
                        "unknown key {key:?} in {text:?}: use name or alias"
                    )));
                }
                None => {}
            }
        }
        let target = Target::new("/networks")
            .segment(name)
            .with("scope", "swarm");
        let network: Network = session.client.get(&target).await?;
        let mut attachment = json!({"Target": network.id.as_str()});
        if !aliases.is_empty() {
            attachment["Aliases"] = aliases.into();
        }
        attached.push(attachment);
    }
    Ok(attached)
}

/// Replaces the ids of networks in the spec of a service by their names. Ids of removed networks stay.
pub(super) async fn name_networks(
    session: &Session,
    service: &mut Service,
) -> Result<(), CliError> {
    let mut spec = service.spec.json().clone();
    let networks = spec.pointer_mut("/TaskTemplate/Networks");
    let networks = networks.and_then(Value::as_array_mut);
    for network in networks.into_iter().flatten() {
        let target = Target::new("/networks")
            .segment(&spec::read::<NetworkAttachment>(network).target)
            .with("scope", "swarm");
        let found: Option<Network> = session.client.find(&target).await?;
        if let Some(found) = found {
            network["Target"] = found.name.into();
        }
    }
    service.spec = spec.into();
    Ok(())
}

/// Converts the values of `--secret` or `--config` to references for the spec. A value is a name, or
/// `source=NAME,target=PATH,uid=,gid=,mode=`.
pub(super) async fn files(
    session: &Session,
    kind: Kind,
    texts: &[String],
) -> Result<Vec<Value>, CliError> {
    let mut references = Vec::new();
    for text in texts {
        let (name, target_file) = parse_reference(kind, text).map_err(CliError::Usage)?;
        let filters = Filters::default().and("name", &name);
        let target = Target::new(kind.path()).filtered(&filters);
        let found: Vec<File> = session.client.get(&target).await?;
        let Some(object) = file::only_one(kind, &name, found)? else {
            let word = kind.word();
            return Err(CliError::failed(format!("{word} not found: {name}")));
        };
        references.push(match kind {
            Kind::Secret => {
                json!({"File": target_file, "SecretID": object.id.as_str(), "SecretName": name})
            }
            Kind::Config => {
                json!({"File": target_file, "ConfigID": object.id.as_str(), "ConfigName": name})
            }
        });
    }
    Ok(references)
}

fn parse_reference(kind: Kind, text: &str) -> Result<(String, Value), String> {
    let mut file = json!({"Name": "", "UID": "0", "GID": "0", "Mode": 0o444});
    let mut name = None;
    for part in text.split(',') {
        match part.split_once('=').unwrap_or(("source", part)) {
            ("source" | "src", value) => name = Some(value.to_owned()),
            ("target", value) => file["Name"] = value.into(),
            ("uid", value) => file["UID"] = value.into(),
            ("gid", value) => file["GID"] = value.into(),
            ("mode", value) => {
                let mode = u32::from_str_radix(value, 8);
                file["Mode"] = mode
                    .map_err(|_| format!("{value:?} in {text:?} is not an octal number"))?
                    .into();
            }
            (key, _) => return Err(format!("unknown key {key:?} in {text:?}")),
        }
    }
    let name = name
        .filter(|name| !name.is_empty())
        .ok_or_else(|| format!("{text:?} has no source=NAME"))?;
    if file["Name"] == "" {
        file["Name"] = match kind {
            Kind::Secret => name.clone().into(),
            Kind::Config => format!("/{name}").into(),
        };
    }
    Ok((name, file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_can_be_short_or_long() {
        let (name, file) = parse_reference(Kind::Config, "conf").unwrap();
        assert_eq!(
            (name.as_str(), file["Name"].as_str().unwrap()),
            ("conf", "/conf")
        );
        let (name, file) = parse_reference(Kind::Secret, "source=s,target=t,mode=0400").unwrap();
        assert_eq!(name, "s");
        assert_eq!(
            file,
            json!({"Name": "t", "UID": "0", "GID": "0", "Mode": 0o400})
        );
        for text in ["", "target=x", "s,mode=9", "s,what=1"] {
            assert!(parse_reference(Kind::Secret, text).is_err(), "{text}");
        }
    }
}
