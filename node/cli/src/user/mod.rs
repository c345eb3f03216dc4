//! `shoal user`: manages people and their grants.

mod context;
mod update;

use std::{io::Read, path::PathBuf, time::Duration};

use clap::{Args, Subcommand, builder::PossibleValuesParser};
use jiff::Timestamp;
use serde_json::json;
use shoal_api_types::objects::{Me, User};
use shoal_client::{error::CliError, query::Target};
use shoal_options::{duration, values::WriteArgs};
use shoal_scheduler::access::{Grant, Permit, PersonKey, rules_of_role};

use super::{
    format::{
        human,
        rows::{Layout, ListArgs, row},
    },
    remove,
    session::Session,
};

const PATH: &str = "/shoal/v1/people";
/// The largest file with a public key, in bytes.
const KEY_BYTES_MAX: u64 = 16 << 10;

const LAYOUT: Layout = Layout {
    table: "{{.Name}}\t{{.Role}}\t{{.Namespace}}\t{{.Extras}}\t{{.Key}}\t{{.CreatedAt}}",
    headers: &[
        ("Name", "NAME"),
        ("Role", "ROLE"),
        ("Rules", "RULES"),
        ("Namespace", "NAMESPACE"),
        ("Extras", "EXTRAS"),
        ("Key", "KEY"),
        ("CreatedAt", "CREATED"),
    ],
    quiet: "Name",
};

/// Subcommands of `user`.
#[derive(Subcommand, Debug)]
pub(crate) enum UserCommand {
    /// Give a person's key a role; repeat the command for further keys or namespaces
    Add(Box<AddArgs>),
    /// Change the ports, websites and permits of a person
    Update(update::UpdateArgs),
    /// List people and their grants
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// Remove people with all their grants; what they have deployed stays
    #[command(visible_alias = "remove")]
    Rm {
        /// Names of people; or the fingerprint of a key from `user ls`, to remove only that key
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
        #[command(flatten)]
        write: WriteArgs,
    },
}

/// Options of `user add`.
#[derive(Args, Debug)]
pub(crate) struct AddArgs {
    /// The person's name
    name: String,
    /// File with the person's public Ed25519 SSH key; '-' is stdin
    #[arg(long, value_name = "FILE", required_unless_present = "docker_context", conflicts_with_all = ["docker_context", "expires"])]
    key: Option<PathBuf>,
    /// In place of a key: make a client certificate, and write NAME.dockercontext for `docker context import`
    /// [default address: this machine's --api-tls]
    #[arg(long, value_name = "HOST:PORT", num_args = 0..=1, require_equals = true)]
    docker_context: Option<Option<String>>,
    /// How long the certificate is valid [default: 8760h]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    expires: Option<Duration>,
    /// admin, deployer, viewer, or the name of a role of your own
    #[arg(long, value_name = "ROLE")]
    role: String,
    /// The only namespace that the person sees [default: the whole cluster]
    #[arg(long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// A rule of your own role, such as read:services; may be repeated [default: the rules that the role has already]
    #[arg(long, value_name = "VERB:KIND", value_delimiter = ',')]
    allow: Vec<String>,
    /// Ports that the person may publish besides 30000-32767, such as 8080 or 8000-8099; may be repeated
    #[arg(long, value_name = "RANGE", value_delimiter = ',', value_parser = port_range)]
    ports: Vec<(u16, u16)>,
    /// A website that the person may serve, such as blog.example.org or '*.example.org'; may be repeated
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    site: Vec<String>,
    /// A way out of the container that the person may use; each can lead to root on all machines; may be repeated
    #[arg(long, value_name = "PERMIT", value_delimiter = ',', value_parser = PossibleValuesParser::new(Permit::NAMES))]
    permit: Vec<String>,
    #[command(flatten)]
    write: WriteArgs,
}

fn port_range(text: &str) -> Result<(u16, u16), String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let range = first.parse().ok().zip(last.parse().ok());
    range
        .filter(|(first, last)| (1..=*last).contains(first))
        .ok_or_else(|| "write a port from 1 to 65535, or a range such as 8000-8099".to_owned())
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: UserCommand) -> Result<(), CliError> {
    match command {
        UserCommand::Add(args) => add(session, *args).await,
        UserCommand::Update(args) => update::run(session, args).await,
        UserCommand::Ls(args) => ls(session, args).await,
        UserCommand::Rm { names, write } => remove::named(session, PATH, &names, write).await,
    }
}

async fn add(session: &mut Session, args: AddArgs) -> Result<(), CliError> {
    if args.namespace.as_deref() == Some("") {
        return Err(CliError::usage(
            "--namespace is empty: for the whole cluster, leave the option out",
        ));
    }
    let (me, known): (Me, Vec<User>) = (
        session.client.get("/shoal/v1/me").await?,
        session.client.get(PATH).await?,
    );
    let of_role = known
        .into_iter()
        .find(|one| one.grant.role == args.role)
        .map(|one| one.grant.rules);
    let mut grant = Grant {
        rules: match args.allow.is_empty() {
            true => rules_of_role(&args.role).or(of_role).unwrap_or_default(),
            false => args.allow.into_iter().collect(),
        },
        name: args.name,
        role: args.role,
        namespace: args.namespace.unwrap_or_default(),
        permits: args.permit.into_iter().collect(),
        ports: args.ports,
        sites: args
            .site
            .iter()
            .map(|site| site.to_ascii_lowercase())
            .collect(),
        ..Grant::default()
    };
    let context = args
        .docker_context
        .map(|address| context::Context::make(&grant.name, address, &me))
        .transpose()?;
    match (&context, &args.key) {
        (Some(context), _) => {
            let lifetime = args.expires.unwrap_or(Duration::from_secs(365 * 86_400));
            let now = u64::try_from((session.now)().as_second()).unwrap_or(0);
            (grant.key, grant.expires_at) = (
                context.key.clone(),
                Some(now.saturating_add(lifetime.as_secs())),
            );
        }
        (None, file) => grant.key = read_key(file.clone().unwrap_or_default())?,
    }
    grant.validate().map_err(CliError::Usage)?;
    let file = context.map(context::Context::write).transpose()?;
    let written = session
        .client
        .post(Target::new(PATH).concern(args.write), Some(&json!(grant)))
        .await?;
    let (name, address) = (
        &grant.name,
        me.address
            .map(|address| address.to_string())
            .unwrap_or_default(),
    );
    session.out.line(name)?;
    session.out.note(&match file {
        Some(file) => format!("Give {name} the file {0}, and keep it secret. {name} then types: docker context import {name} {0}", context::keep(file)?),
        None if address.contains(':') => format!("{name} can now type: shoal connect {name}@[{address}]"),
        None => format!("{name} can now type: shoal connect {name}@{address}"),
    })?;
    session.warn(&written)
}

fn read_key(file: PathBuf) -> Result<PersonKey, CliError> {
    let mut text = String::new();
    let read = match file.as_os_str() == "-" {
        true => std::io::stdin()
            .take(KEY_BYTES_MAX)
            .read_to_string(&mut text),
        false => std::fs::File::open(&file)
            .and_then(|file| file.take(KEY_BYTES_MAX).read_to_string(&mut text)),
    };
    let key = read
        .map_err(|error| error.to_string())
        .and_then(|_| PersonKey::of_ssh(&text));
    key.map_err(|why| CliError::failed(format!("--key {}: {why}", file.display())))
}

async fn ls(session: &mut Session, args: ListArgs) -> Result<(), CliError> {
    let (all, now): (Vec<User>, _) = (session.client.get(PATH).await?, (session.now)());
    let rows = all.into_iter().map(|User { grant, created_at }| {
        let ports = grant.ports.iter().map(|(first, last)| match first == last {
            true => format!("port {first}"),
            false => format!("ports {first}-{last}"),
        });
        let expiry = grant
            .expires_at
            .and_then(|at| Timestamp::from_second(i64::try_from(at).ok()?).ok());
        let expiry = expiry.map(|at| {
            if at <= now {
                "expired".to_owned()
            } else {
                format!("until {}", at.strftime("%F"))
            }
        });
        let extras: Vec<String> = ports
            .chain(grant.sites.iter().cloned())
            .chain(grant.permits.iter().cloned())
            .chain(expiry)
            .collect();
        row([
            ("Name", grant.name.clone()),
            ("Role", grant.role.clone()),
            (
                "Rules",
                Vec::from_iter(grant.rules.iter().cloned()).join(","),
            ),
            ("Namespace", grant.namespace().unwrap_or("(all)").to_owned()),
            ("Extras", extras.join(", ")),
            ("Key", grant.key.fingerprint()),
            ("CreatedAt", human::ago(&created_at, now)),
        ])
    });
    args.print(&mut session.out, &LAYOUT, rows.collect())
}
