//! The report as one HTML page. It has no scripts, needs no other files, and follows the reader's light or dark mode.

use super::{
    analysis::Results,
    escaping::escaped,
    figures::{Drawn, FIGURES},
    page_tables::{against_theory, blocks, comparisons, failures, runs},
    terminal::notes,
};
use crate::results::{Manifest, SeedRange, State};

const STYLE: &str = include_str!("style.css");

/// The whole page.
pub(super) fn html(results: &Results, figures: &[Drawn]) -> String {
    let manifest = &results.manifest;
    let table = manifest
        .plan
        .text
        .parse::<toml::Table>()
        .unwrap_or_default();
    let name = escaped(
        table
            .get("title")
            .and_then(toml::Value::as_str)
            .unwrap_or(&manifest.name),
    );
    let mut page = format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{name}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n"
    );
    page += &format!("<h1>{name}</h1>\n{}", state(results));
    if results.kept.runs().is_empty() {
        page += "<p>No runs.</p>\n";
    }
    section(&mut page, "Figures", &pictures(figures));
    section(&mut page, "Summary", &blocks(results));
    section(
        &mut page,
        "Measured against theory",
        &against_theory(results),
    );
    section(&mut page, "Paired comparisons", &comparisons(results));
    section(&mut page, "Failed runs", &failures(results));
    section(&mut page, "Setup", &facts(manifest));
    section(&mut page, "Plan", &plan(manifest));
    section(&mut page, "Runs and their traces", &runs(results));
    page + "</body>\n</html>\n"
}

fn section(page: &mut String, title: &str, content: &str) {
    if !content.is_empty() {
        *page += &format!("<h2>{title}</h2>\n{content}");
    }
}

fn state(results: &Results) -> String {
    let manifest = &results.manifest;
    let totals = results.kept.totals(manifest.totals.planned);
    let state = match manifest.state {
        State::Running => "running, or killed",
        State::Interrupted => "interrupted",
        State::Stopped => "stopped by an error",
        State::Complete => "complete",
    };
    let mut text = format!(
        "<p class=\"quiet\">{} of {} runs, {} failed; {state}. shoal-sim {}, started {}.</p>\n",
        totals.kept,
        totals.planned,
        totals.failed,
        escaped(&manifest.version),
        escaped(&manifest.started)
    );
    for note in notes(results) {
        text += &format!("<p class=\"quiet\">{}.</p>\n", escaped(&note));
    }
    text
}

/// The figures, each with the name of its file as caption.
fn pictures(figures: &[Drawn]) -> String {
    let one = |figure: &Drawn| {
        let file = escaped(&figure.file);
        let svg = &figure.svg;
        format!("<figure>\n{svg}<figcaption>{FIGURES}/{file}</figcaption>\n</figure>\n")
    };
    figures.iter().map(one).collect()
}

fn facts(manifest: &Manifest) -> String {
    let host = &manifest.host;
    let memory = host.memory_bytes.map_or_else(
        || "unknown".to_owned(),
        |bytes| format!("{:.1} GiB", bytes as f64 / 1024_f64.powi(3)),
    );
    let facts = [
        ("version", manifest.version.clone()),
        (
            "commit",
            manifest.commit.clone().unwrap_or_else(|| "unknown".into()),
        ),
        ("seeds", SeedRange::text(&manifest.seeds)),
        ("points", manifest.points.len().to_string()),
        ("started", manifest.started.clone()),
        ("duration", format!("{:.1} s", manifest.wall_s)),
        ("starts", manifest.starts.to_string()),
        ("runs at the same time", manifest.jobs.to_string()),
        ("system", format!("{} on {}", host.os, host.arch)),
        ("processors", host.processors.to_string()),
        ("memory", memory),
        ("plan's BLAKE3", manifest.plan.blake3.clone()),
    ];
    let row = |(what, text): (&str, String)| {
        format!(
            "<tr><th scope=\"row\">{what}</th><td class=\"long\">{}</td></tr>\n",
            escaped(&text)
        )
    };
    let rows: String = facts.into_iter().map(row).collect();
    let json = serde_json::to_string_pretty(manifest).unwrap_or_default();
    format!(
        "<div class=\"wide\"><table>\n{rows}</table></div>\n\
         <details><summary>manifest.json</summary>\n<pre>{}</pre></details>\n",
        escaped(&json)
    )
}

fn plan(manifest: &Manifest) -> String {
    format!("<pre>{}</pre>\n", escaped(&manifest.plan.text))
}
