//! Sets up the machines and the apps of both sides, and holds what the events need.

use std::{
    sync::mpsc::Receiver,
    thread,
    time::{Duration, Instant},
};

use shoal_tests::{
    Lab, docker_compose,
    site::{ALL, Site},
};

use crate::{
    apps::{self, App},
    cluster,
    form::Form,
    kills, messages,
    side::Side,
};

/// The machine with Docker Compose. It is a twin of the first one.
pub(crate) const CONTROL: usize = 4;
/// The machines with the projects' folders and a second disk.
pub(crate) const FIRST: [usize; 2] = [1, CONTROL];
pub(crate) const MACHINES: [usize; 4] = [1, 2, 3, CONTROL];

const SCHEDULE_BACKUP: &str = "cd /srv; echo household >password
shoal backup schedule --every 24h --keep 7 --repo backups --password-file password";

pub(crate) struct Home {
    pub(crate) form: Form,
    /// Shoal, and then Compose.
    pub(crate) sides: [Side; 2],
    pub(crate) lab: Lab,
    /// When the set-up ended.
    pub(crate) protected_at: Instant,
    pub(crate) without_power: Vec<usize>,
    pub(crate) has_second_disk: bool,
    pub(crate) messages: Receiver<String>,
    pub(crate) kills: Receiver<(usize, String)>,
    /// Paragraphs that follow the table.
    pub(crate) findings: Vec<String>,
}

impl Home {
    /// `None`: this computer lacks something, which was printed.
    pub(crate) fn set_up(form: Form) -> Option<Self> {
        let (compose, began) = (docker_compose()?, Instant::now());
        apps::fetch_programs();
        let settings = [
            ("LAB_SPARE", "1"),
            ("LAB_MEMORY", form.memory),
            ("LAB_DISKS", form.disk),
            ("LAB_SECOND_DISKS", "1 4"),
            ("LAB_DISK_SPEED", "40M"),
        ];
        let lab = Lab::up_with_all(ALL.len(), &settings)?;
        apps::import_image(&lab);
        lab.wait_for_voters();
        let (url, messages) = messages::listen(&lab.address(254));
        let (floating, control) = (lab.free_address(), lab.address(CONTROL).parse().unwrap());
        lab.shell(
            1,
            &format!("shoal address add {floating}; shoal notify add {url}"),
        )
        .ok();
        let mut home = Self {
            form,
            sides: [
                Side::start("Shoal", &ALL, floating, form),
                Side::start("Compose", &[CONTROL], control, form),
            ],
            protected_at: began,
            without_power: Vec::new(),
            has_second_disk: true,
            messages,
            kills: kills::watch(MACHINES.map(|machine| group_of(&lab, machine)).into()),
            findings: Vec::new(),
            lab,
        };
        eprintln!("after {:.0?}: starting the apps", began.elapsed());
        home.start_apps(compose);
        eprintln!(
            "after {:.0?}: waiting for copies and a backup",
            began.elapsed()
        );
        home.protect_apps();
        home.protected_at = Instant::now();
        Some(home)
    }

    pub(crate) fn record(&mut self, finding: String) {
        eprintln!("{finding}");
        self.findings.push(finding);
    }

    fn start_apps(&mut self, compose: &str) {
        let (lab, apps) = (&self.lab, App::all(self.form));
        let refusals = thread::scope(|scope| {
            scope.spawn(|| {
                let up = format!("env DOCKER_HOST=$ENGINE '{compose}' up -d");
                for app in apps {
                    app.bring_up(lab, CONTROL, &up).ok();
                }
            });
            apps.map(|app| {
                let said = app.bring_up(lab, 1, "shoal compose up -d --copies 2");
                (said.status != 0).then(|| {
                    app.bring_up(lab, 1, "shoal compose up -d");
                    let why = said.err.lines().last().unwrap_or_default();
                    format!(
                        "`up` failed for {}, and was repeated without `--copies`: {why}",
                        app.name
                    )
                })
            })
        });
        for refusal in refusals.into_iter().flatten() {
            self.record(refusal);
        }
        if !until(self.form.patience, || {
            self.sides.iter().all(|side| side.down().is_empty())
        }) {
            self.record("Some apps did not answer in the set-up.".to_owned());
        }
    }

    fn protect_apps(&mut self) {
        let lab = &self.lab;
        lab.shell(2, SCHEDULE_BACKUP).ok();
        // A household's old data is on its disks, also if the first event is a power cut.
        for machine in FIRST {
            lab.shell(machine, "sync -f /srv /srv/usb").ok();
        }
        let is_ready = || cluster::has_backup(lab) && cluster::has_copies(lab);
        if !until(self.form.patience * 2, is_ready) {
            self.record(
                "The events began before the first copies and the backup were done.".to_owned(),
            );
        }
        let weak = cluster::weakly_protected(&self.lab).join(", ");
        if !weak.is_empty() {
            self.record(format!("Not fully protected after the set-up: {weak}."));
        }
        let (messages, kills) = (
            self.messages.try_iter().count(),
            self.kills.try_iter().count(),
        );
        self.record(format!(
            "Messages in the set-up, with the test message: {messages}. Kills for memory: {kills}."
        ));
    }
}

/// The name of a machine's control group.
pub(crate) fn group_of(lab: &Lab, machine: usize) -> String {
    lab.run(&["group", &machine.to_string()]).ok().to_owned()
}

/// Waits for a condition, and returns whether it held in time.
pub(crate) fn until(limit: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    while !holds() {
        if began.elapsed() > limit {
            return false;
        }
        thread::sleep(Duration::from_secs(1));
    }
    true
}
