//! `shoal user update`: changes the extras of a person's grants.

use clap::{Args, builder::PossibleValuesParser};
use serde_json::json;
use shoal_api_types::objects::User;
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;
use shoal_scheduler::access::{Grant, Permit};

use super::{PATH, port_range};
use crate::session::Session;

#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    /// The person's name
    name: String,
    /// The namespace, if the person has grants for several; '' is the grant for the whole cluster
    #[arg(long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    #[command(flatten)]
    changes: Changes,
    #[command(flatten)]
    write: WriteArgs,
}

#[derive(Args, Debug)]
struct Changes {
    /// Allow ports, such as 8080 or 8000-8099; may be repeated
    #[arg(long, value_name = "RANGE", value_delimiter = ',', value_parser = port_range)]
    ports_add: Vec<(u16, u16)>,
    /// No longer allow ports, such as 8080 or 8000-8099; may be repeated
    #[arg(long, value_name = "RANGE", value_delimiter = ',', value_parser = port_range)]
    ports_rm: Vec<(u16, u16)>,
    /// Allow a website; may be repeated
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    site_add: Vec<String>,
    /// No longer allow a website; may be repeated
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    site_rm: Vec<String>,
    /// Allow a way out of the container; may be repeated
    #[arg(long, value_name = "PERMIT", value_delimiter = ',', value_parser = PossibleValuesParser::new(Permit::NAMES))]
    permit_add: Vec<String>,
    /// No longer allow a way out of the container; may be repeated
    #[arg(long, value_name = "PERMIT", value_delimiter = ',', value_parser = PossibleValuesParser::new(Permit::NAMES))]
    permit_rm: Vec<String>,
}

impl Changes {
    fn applied_to(&self, old: &Grant) -> Grant {
        let mut new = old.clone();
        for (from, to) in &self.ports_rm {
            let rests = new.ports.iter().flat_map(|(first, last)| {
                [
                    Some((*first, (*last).min(from - 1))),
                    to.checked_add(1).map(|after| (after.max(*first), *last)),
                ]
            });
            new.ports = rests
                .flatten()
                .filter(|(first, last)| first <= last)
                .collect();
        }
        for range in &self.ports_add {
            if !new.ports.contains(range) {
                new.ports.push(*range);
            }
        }
        new.sites.retain(|site| {
            !self
                .site_rm
                .iter()
                .any(|gone| gone.eq_ignore_ascii_case(site))
        });
        new.sites.extend(
            self.site_add
                .iter()
                .map(|site| site.to_ascii_lowercase())
                .filter(|site| !old.sites.contains(site)),
        );
        new.permits
            .retain(|permit| !self.permit_rm.contains(permit));
        new.permits.extend(self.permit_add.iter().cloned());
        new
    }
}

pub(super) async fn run(session: &mut Session, args: UpdateArgs) -> Result<(), CliError> {
    let (name, all) = (&args.name, session.client.get::<Vec<User>>(PATH).await?);
    let grants = all
        .iter()
        .map(|user| &user.grant)
        .filter(|grant| grant.name == *name);
    let grants = Vec::from_iter(grants.filter(|grant| {
        args.namespace
            .as_ref()
            .is_none_or(|wanted| grant.namespace == *wanted)
    }));
    let first = grants.first().ok_or_else(|| {
        CliError::failed(format!("no grant for {name} was found: see shoal user ls"))
    })?;
    if grants
        .iter()
        .any(|grant| grant.namespace != first.namespace)
    {
        return Err(CliError::usage(format!(
            "{name} has grants for several namespaces: choose one with --namespace"
        )));
    }
    if grants.iter().all(|grant| grant.is_admin()) {
        return Err(CliError::failed(format!(
            "{name} is an admin, and may do everything"
        )));
    }
    let changed = Vec::from_iter(grants.into_iter().filter_map(|old| {
        Some(args.changes.applied_to(old)).filter(|new| new != old && !old.is_admin())
    }));
    if changed.is_empty() {
        session
            .out
            .note("warning: that changes nothing. See shoal user ls")?;
    }
    for grant in changed {
        let written = session
            .client
            .post(
                Target::new(PATH).with("replace", true).concern(args.write),
                Some(&json!(grant)),
            )
            .await?;
        session.warn(&written)?;
    }
    let Changes {
        ports_rm,
        site_rm,
        permit_rm,
        ..
    } = args.changes;
    if ports_rm.len() + site_rm.len() + permit_rm.len() > 0 {
        session.out.note(&format!("Services that use this keep running. {name} can update them only to settings without it."))?;
    }
    session.out.line(name)
}
