//! `shoal token`: manages the tokens with which machines join the cluster.

use std::time::Duration;

use clap::{Args, Subcommand};
use jiff::Timestamp;
use shoal_api_types::objects::{ListedToken, NewToken, Token};
use shoal_client::{error::CliError, query::Target};
use shoal_options::{duration, values::WriteArgs};

use super::{
    format::{
        human,
        rows::{Layout, ListArgs, row},
    },
    remove,
    session::Session,
};

const PATH: &str = "/shoal/v1/tokens";

const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.CreatedAt}}\t{{.Expires}}\t{{.Used}}\t{{.Uses}}\t{{.Standing}}",
    headers: &[
        ("ID", "ID"),
        ("CreatedAt", "CREATED"),
        ("Expires", "EXPIRES"),
        ("Used", "USED"),
        ("Uses", "USES"),
        ("Standing", "STANDING"),
        ("Zone", "ZONE"),
        ("Role", "ROLE"),
    ],
    quiet: "ID",
};
const WITH_ZONES: Layout = Layout {
    table: "{{.ID}}\t{{.CreatedAt}}\t{{.Expires}}\t{{.Used}}\t{{.Uses}}\t{{.Standing}}\t{{.Zone}}\t{{.Role}}",
    ..LAYOUT
};

/// Subcommands of `token`.
#[derive(Subcommand, Debug)]
pub(crate) enum TokenCommand {
    /// Create a join token and print it
    Create(CreateArgs),
    /// List join tokens; standing tokens are those of `docker swarm join-token`
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// Remove join tokens; nodes that joined with them stay in the cluster
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Options of `token create`.
#[derive(Args, Debug)]
pub(crate) struct CreateArgs {
    /// How long the token is valid; 'never' for a token that does not expire
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = ttl)]
    ttl: Ttl,
    /// How many machines can join with the token
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    uses: u32,
    /// Put the machines that join with this token into a zone
    #[arg(long, value_parser = shoal_scheduler::spec::zone::parse)]
    zone: Option<String>,
    /// Make the machines workers, which run tasks but take no orders
    #[arg(long)]
    worker: bool,
    #[command(flatten)]
    write: WriteArgs,
}

/// Options of `token rm`.
#[derive(Args, Debug)]
pub(crate) struct RmArgs {
    /// Ids of the tokens
    #[arg(required = true, value_name = "TOKEN")]
    tokens: Vec<String>,
    #[command(flatten)]
    write: WriteArgs,
}

/// The age at which a token expires. `None`: the token never expires.
#[derive(Clone, Copy, Debug)]
struct Ttl(Option<Duration>);

fn ttl(text: &str) -> Result<Ttl, String> {
    if text == "never" {
        return Ok(Ttl(None));
    }
    let span = duration::parse(text)?;
    if span < Duration::from_secs(1) {
        return Err("a token must be valid for at least one second; 'never' creates one that does not expire".into());
    }
    Ok(Ttl(Some(span)))
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: TokenCommand) -> Result<(), CliError> {
    match command {
        TokenCommand::Create(args) => create(session, args).await,
        TokenCommand::Ls(args) => ls(session, args).await,
        TokenCommand::Rm(args) => remove::named(session, PATH, &args.tokens, args.write).await,
    }
}

async fn create(session: &mut Session, args: CreateArgs) -> Result<(), CliError> {
    if !args.worker {
        crate::growth::announce(session, None).await?;
    }
    crate::growth::announce_spreading(session).await?;
    // In the API, 0 means that the token does not expire.
    let target = Target::new(PATH)
        .with("ttl", args.ttl.0.map_or(0, |span| span.as_secs()))
        .with("uses", args.uses)
        .maybe("zone", args.zone.as_ref())
        .maybe("worker", args.worker.then_some(true))
        .concern(args.write);
    let answer = session.client.post(&target, None).await?;
    let token = &answer.read::<NewToken>()?.token;
    if token.is_empty() {
        return Err(CliError::failed(
            "the agent's answer does not contain the token that it created; remove it with `shoal token rm`, and try again",
        ));
    }
    // An older agent ignores the parameter.
    if args.worker {
        let (id, all) = (
            answer.read::<NewToken>()?.id,
            session.client.get::<Vec<ListedToken>>(PATH).await?,
        );
        if all
            .iter()
            .any(|one| Some(&one.token.id) == id.as_ref() && !one.worker)
        {
            return Err(CliError::failed(
                "the agent is too old for --worker: upgrade it",
            ));
        }
    }
    session.out.line(token)?;
    if args.zone.is_some() && !args.worker {
        session.out.note("warning: this token makes managers, and a stolen manager controls all zones. For a shop, add --worker")?;
    }
    session.warn(&answer)
}

async fn ls(session: &mut Session, args: ListArgs) -> Result<(), CliError> {
    let tokens: Vec<ListedToken> = session.client.get(PATH).await?;
    let now = (session.now)();
    let rows = tokens.iter().map(|ListedToken { token, worker, .. }| {
        let uses = match token.uses.unwrap_or(0) {
            0 => "any".to_owned(),
            uses => uses.to_string(),
        };
        let is_standing = token.standing;
        let mut row = row([
            ("ID", token.id.clone()),
            ("CreatedAt", human::ago(&token.created_at, now)),
            ("Expires", expiry(token, now)),
            ("Uses", uses),
            (
                "Role",
                if *worker { "worker" } else { "manager" }.to_owned(),
            ),
            ("Zone", token.zone.clone().unwrap_or_default()),
            (
                "Standing",
                if is_standing { "yes" } else { "no" }.to_owned(),
            ),
        ]);
        row.insert("Used".into(), token.used.into());
        row
    });
    let has_zones = tokens
        .iter()
        .any(|one| one.token.zone.is_some() || one.worker);
    args.print(
        &mut session.out,
        if has_zones { &WITH_ZONES } else { &LAYOUT },
        rows.collect(),
    )
}

/// When a token expires, in words.
fn expiry(token: &Token, now: Timestamp) -> String {
    let end = token
        .expires_at
        .as_ref()
        .and_then(|at| at.parse::<Timestamp>().ok());
    match end {
        None => "never".into(),
        Some(end) if end <= now => "expired".into(),
        Some(end) => {
            let left = (end.as_second() - now.as_second()).max(1);
            format!("in {}", human::span(left).to_lowercase())
        }
    }
}
