//! `shoal site`: shows whether the websites work.

use clap::Subcommand;
use shoal_api_types::objects::Site;
use shoal_client::error::CliError;

use super::{
    format::rows::{Layout, ListArgs, row},
    session::Session,
};

const LAYOUT: Layout = Layout {
    table: "{{.URL}}\t{{.Service}}\t{{.State}}\t{{.Answers}}\t{{.Certificate}}\t{{.Expires}}\t{{.Allow}}\t{{.Error}}",
    headers: &[
        ("URL", "URL"),
        ("Service", "SERVICE"),
        ("State", "STATE"),
        ("Answers", "ANSWERS"),
        ("Certificate", "CERTIFICATE BY"),
        ("Expires", "EXPIRES"),
        ("Allow", "ALLOW"),
        ("Error", "ERROR"),
    ],
    quiet: "URL",
};

#[derive(Subcommand, Debug)]
pub(crate) enum SiteCommand {
    /// List websites, with their certificates, and whether a task answers
    #[command(visible_alias = "list")]
    Ls(ListArgs),
}

pub(crate) async fn run(
    session: &mut Session,
    SiteCommand::Ls(args): SiteCommand,
) -> Result<(), CliError> {
    let sites: Vec<Site> = session.client.get("/shoal/v1/sites").await?;
    let rows = sites.into_iter().map(|site| {
        row([
            ("URL", site.url),
            ("Service", site.service),
            ("State", site.state),
            (
                "Answers",
                if site.answers { "yes" } else { "no" }.to_owned(),
            ),
            (
                "Certificate",
                site.issuer.unwrap_or_else(|| "none".to_owned()),
            ),
            (
                "Expires",
                format!("{:.10}", site.expires_at.unwrap_or_default()),
            ),
            ("Allow", site.allow),
            ("Error", site.troubles.join("; ")),
        ])
    });
    args.print(&mut session.out, &LAYOUT, rows.collect())
}
