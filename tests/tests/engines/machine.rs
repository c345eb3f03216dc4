//! Commands on one machine of a lab, as a user types them.

use shoal_tests::{LAB_IMAGE, Lab, Said};

/// Runs a script in a shell of a machine. There, `docker` uses the agent.
pub(super) fn on(lab: &Lab, machine: usize, script: &str) -> Said {
    lab.run(&["run", &machine.to_string(), "sh", "-c", script])
}

/// Deploys a Compose file with `shoal`. `IMAGE` in it stands for the lab's image.
pub(super) fn deploy(lab: &Lab, machine: usize, options: &str, stack: &str, compose: &str) -> Said {
    let file = lab.file(
        &format!("{stack}.yml"),
        &compose.replace("IMAGE", LAB_IMAGE),
    );
    on(
        lab,
        machine,
        &format!("shoal stack deploy {options} -c {} {stack}", file.display()),
    )
}

/// The output of a script, if it contains these words.
pub(super) fn says(lab: &Lab, machine: usize, script: &str, words: &str) -> Result<String, String> {
    let said = on(lab, machine, script);
    let all = format!("{}{}", said.out, said.err);
    if all.contains(words) {
        Ok(all)
    } else {
        Err(all)
    }
}

/// Waits until the output of a script contains these words.
pub(super) fn soon_says(lab: &Lab, machine: usize, script: &str, words: &str) -> String {
    shoal_tests::within(
        std::time::Duration::from_secs(120),
        &format!("{words} from {script}"),
        || says(lab, machine, script, words),
    )
}
