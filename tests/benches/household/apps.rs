//! The twelve apps, their folders and their image.

use std::process::Command;

use shoal_tests::{Lab, Said, site::Site};

use crate::form::Form;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/household");
/// The programs from Debian stay here between runs.
const CACHE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/images");

/// The first of these apps writes to a folder that the second one mounts, too.
pub(crate) const SHARING: [&str; 2] = ["scanner", "viewer"];
/// The app that eats resources.
pub(crate) const EATER: &str = "tools";

/// What an app's client does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Use {
    Writes,
    Reads,
    Resolves,
}

#[derive(Clone, Copy)]
pub(crate) struct App {
    pub(crate) name: &'static str,
    pub(crate) port: u16,
    pub(crate) usage: Use,
    /// Its file in `projects`.
    file: &'static str,
    data_mb: u32,
}

impl App {
    pub(crate) fn all(form: Form) -> [Self; 12] {
        [
            ("blog", 8001, Use::Writes, "blog", 0),
            ("photos", 8002, Use::Writes, "photos", form.photos_mb),
            ("queue", 8003, Use::Writes, "redis", 20),
            ("dns", 8053, Use::Resolves, "dns", 0),
            ("sensors", 8004, Use::Writes, "sqlite", 100),
            ("films", 8005, Use::Writes, "sqlite", 50),
            ("feeds", 8006, Use::Writes, "sqlite", 30),
            ("passwords", 8007, Use::Writes, "sqlite", 20),
            ("doorbell", 8008, Use::Writes, "log", 0),
            (SHARING[0], 8009, Use::Writes, "log", 0),
            (SHARING[1], 8010, Use::Reads, "log", 0),
            (EATER, 8011, Use::Reads, "log", 0),
        ]
        .map(|(name, port, usage, file, data_mb)| Self {
            name,
            port,
            usage,
            file,
            data_mb,
        })
    }

    /// Writes the project's folder on a machine, and runs a command there.
    pub(crate) fn bring_up(self, lab: &Lab, machine: usize, command: &str) -> Said {
        let Self {
            name,
            port,
            file,
            data_mb,
            ..
        } = self;
        let folder = if SHARING.contains(&name) {
            "/srv/scans"
        } else {
            "./data"
        };
        let script = format!(
            "mkdir -p /srv/{name}; cd /srv/{name}
            cp '{SOURCE}/projects/{file}.yaml' compose.yaml
            printf '%s\\n' PORT={port} DATA_MB={data_mb} FOLDER={folder} >.env
            timeout 300 {command}"
        );
        lab.shell(machine, &script)
    }
}

/// Downloads Debian's packages, unless an earlier run has.
pub(crate) fn fetch_programs() {
    let mut images = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/images"));
    Said::from(images.args(["household", CACHE]).output().unwrap()).ok();
}

/// Gives all engines an image with these programs and the folder `files`.
pub(crate) fn import_image(lab: &Lab) {
    let image = lab.file("household.tar", "");
    std::fs::copy(format!("{CACHE}/household.tar"), &image).unwrap();
    // Docker refuses an archive that has a folder twice.
    let script = r#"find . -type f | tar --mode=a+rX -rf "$0" -T -"#;
    let mut tar = Command::new("sh");
    tar.current_dir(format!("{SOURCE}/files"));
    tar.args(["-c", script]).arg(&image);
    Said::from(tar.output().unwrap()).ok();
    lab.import("household:1", &image);
    std::fs::remove_file(image).unwrap();
}
