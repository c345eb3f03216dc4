//! Runs the programs that change this machine's network: `nft`, `ip` and `iptables`.

use std::{io, process::Stdio, sync::Once, time::Duration};

use tokio::{io::AsyncWriteExt, process::Command, time::timeout};

/// The time limits of a program.
#[derive(Clone, Copy, Debug)]
struct Patience {
    /// After this time, a warning is logged, once for each run of the agent.
    usual: Duration,
    /// After this time, the program is killed.
    max: Duration,
}

/// `nft` can take more than 10 s on a small board that has just booted.
const PATIENCE: Patience = Patience {
    usual: Duration::from_secs(10),
    max: Duration::from_secs(120),
};

/// Runs a program with these arguments and this input. The program is killed if the future is dropped.
///
/// # Errors
/// If the program is missing, fails, or takes too long. If it fails, the error has the first line of its stderr.
pub(crate) async fn run(program: &str, words: &[&str], input: &str) -> io::Result<()> {
    run_within(PATIENCE, program, words, input).await.map(drop)
}

/// What a program prints. `line` has its name and its arguments, between spaces.
pub(crate) async fn output(line: &str) -> io::Result<String> {
    let words = Vec::from_iter(line.split(' '));
    run_within(PATIENCE, words[0], &words[1..], "").await
}

async fn run_within(
    patience: Patience,
    program: &str,
    words: &[&str],
    input: &str,
) -> io::Result<String> {
    let failure = |reason: &str| io::Error::other(format!("{program}: {reason}"));
    let mut command = Command::new(program);
    command.args(words).kill_on_drop(true);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .map_err(|error| failure(&error.to_string()))?;
    let stdin = child.stdin.take();
    let writing = async move {
        match stdin {
            Some(mut stdin) => stdin.write_all(input.as_bytes()).await,
            None => Ok(()),
        }
    };
    // Write and read at the same time: the program may print a lot before it has read all input.
    let both = async { tokio::join!(writing, child.wait_with_output()) };
    let mut both = std::pin::pin!(both);
    let (written, output) = match timeout(patience.usual, both.as_mut()).await {
        Ok(done) => done,
        Err(_) => {
            warn_once(program);
            let rest = patience.max.saturating_sub(patience.usual);
            let hangs = |_| failure(&format!("no answer within {} s", patience.max.as_secs()));
            timeout(rest, both).await.map_err(hangs)?
        }
    };
    let output = output?;
    match output.status.success() {
        true => written.map(|()| String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(failure(
            String::from_utf8_lossy(&output.stderr)
                .lines()
                .next()
                .unwrap_or("failed without an error message"),
        )),
    }
}

/// Warns about a slow program, once for each run of the agent.
fn warn_once(program: &str) {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        tracing::warn!(
            target: crate::BALANCER_LOG,
            %program,
            "changing this machine's network rules takes a long time: until it is done, containers may be unable to reach services by name"
        );
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_slow_program_may_finish_and_one_that_hangs_is_killed() {
        let patience = Patience {
            usual: Duration::from_millis(1),
            max: Duration::from_secs(60),
        };
        let slow = run_within(patience, "sh", &["-c", "sleep 0.1; cat"], "").await;
        assert!(slow.is_ok(), "{slow:?}");
        let brief = Patience {
            max: Duration::from_millis(50),
            ..patience
        };
        let hangs = run_within(brief, "sleep", &["1000"], "").await;
        assert!(
            hangs
                .unwrap_err()
                .to_string()
                .starts_with("sleep: no answer")
        );
    }
}
