//! The `shoal` binary. Its code is in the library.

use std::process::ExitCode;

fn main() -> ExitCode {
    // Check this first: the parent process of a task starts here too, and should use little memory.
    if let Some(code) = shoal::runtime::dispatch(std::env::args_os()) {
        return code;
    }
    // The web service that `shoal demo` deploys starts here too.
    if let Some(code) = shoal::demo::dispatch(std::env::args_os()) {
        return code;
    }
    // So do the process that connects rsync to the agent, and the helper for mirrored volumes.
    if let Some(code) = shoal::storage::dispatch(std::env::args_os()) {
        return code;
    }
    let arguments: Vec<_> = std::env::args_os().collect();
    // If this fails, other users of the machine can see the token, but the command still works.
    let _ = shoal::hidden_token::restart_without_token(&arguments);
    shoal::cli::run(&shoal::all_parts(), arguments)
}
