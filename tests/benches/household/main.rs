//! The household: twelve apps go through the events of a home, on three machines with Shoal and on one with Docker Compose.
//!
//! `cargo bench -p shoal-tests --bench household [-- [--long] [--large] [--equal] EVENT...]` needs root and a lab. `SHOAL_BIN` names the
//! program. The progress goes to stderr, and the tables go to stdout. `docs/src/household.md` describes the method.
//! `--soak=MINUTES [--seed=NUMBER]` replaces the events by random ones, and fails if one loses a write that it should keep.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::unwrap_used,
    reason = "a benchmark prints its results, and fails by panicking"
)]

mod apps;
mod client;
mod cluster;
mod containers;
mod costs;
mod deaths;
mod events;
mod form;
mod growth;
mod home;
mod kills;
mod messages;
mod rows;
mod side;
mod soak;

use std::{
    process::ExitCode,
    time::{Duration, Instant},
};

use events::{AN_HOUR, EVENTS};
use form::Form;
use home::Home;

fn main() -> ExitCode {
    let (mut form, mut wanted) = (Form::SHORT, Vec::new());
    let keys = EVENTS.map(|event| event.key);
    let (mut soak, mut seed, mut is_kept) = (None, 1, true);
    for word in std::env::args().skip(1) {
        let number = |option| word.strip_prefix(option)?.parse::<u64>().ok();
        match word.as_str() {
            _ if number("--soak=").is_some() => soak = number("--soak="),
            _ if number("--seed=").is_some() => seed = number("--seed=").unwrap(),
            // Cargo adds this option.
            "--bench" => {}
            "--long" => {
                form = Form {
                    memory: form.memory,
                    ..Form::LONG
                }
            }
            "--large" => (form.photos_mb, form.disk) = (Form::LONG.photos_mb, Form::LONG.disk),
            "--equal" => form.memory = "4G 4G 4G 4G",
            key if keys.contains(&key) => wanted.push(word),
            _ => {
                eprintln!(
                    "{word} is unknown. Choose from: --long --large --equal --soak=MINUTES --seed=NUMBER {}",
                    keys.join(" ")
                );
                return ExitCode::from(2);
            }
        }
    }
    // Five quiet minutes don't fit into the short form together with all other events.
    if !wanted.is_empty() {
        form.quiet = Form::LONG.quiet;
    }
    let began = Instant::now();
    let Some(mut home) = Home::set_up(form) else {
        return ExitCode::SUCCESS;
    };
    let set_up = began.elapsed();
    let mut table = vec![rows::HEAD.to_owned()];
    eprintln!("{}", rows::HEAD);
    if let Some(minutes) = soak {
        let rows;
        (rows, is_kept) = soak::run_for(&mut home, Duration::from_secs(minutes * 60), seed);
        table.extend(rows);
    }
    for event in EVENTS.into_iter().filter(|_| soak.is_none()) {
        let is_usual = wanted.is_empty() && event.key != AN_HOUR;
        if is_usual || wanted.iter().any(|key| key == event.key) {
            eprintln!("after {:.0?}: {}", began.elapsed(), event.name);
            let rows = rows::measure(&mut home, &event);
            eprintln!("{rows}");
            table.push(rows);
        }
    }
    drop(home.lab);
    println!("\n{}\n", table.join("\n"));
    for paragraph in &home.findings {
        println!("{paragraph}\n");
    }
    println!(
        "The run took {:.0?}, of which the set-up took {set_up:.0?}.",
        began.elapsed()
    );
    ExitCode::from(u8::from(!is_kept))
}
