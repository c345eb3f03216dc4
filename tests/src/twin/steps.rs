//! What owners do with their apps, and what happens to their machines. A new kind of step is a new row of [`STEPS`].
//!
//! A step is a shell script in the app's folder. `c` is `shoal compose` or `docker compose`, whichever runs the app, and `plain` is always
//! the latter. `docker` uses the socket that an owner would use. `$APP` is the app's name, and `$N` the step's number.
//!
//! Steps depend on *facts*: the names of the app's parts, and these.
//!
//! | fact | meaning |
//! |---|---|
//! | `shoal` | Shoal runs the app. Otherwise both sides have plain Compose. |
//! | `known` | Shoal has run it, and has its files |
//! | `made` | it has containers |
//! | `runs` | its ledger was not stopped |
//! | `stopped`, `halted` | one of its services was stopped; by `docker stop` |
//! | `edited`, `config-edited` | `up` would change it; its config was edited since the last `up` |
//! | `profiled` | the service with a profile was started. Commands without the folder would not know that profile. |
//! | `copies`, `three` | it has copies; the cluster has three machines |
//! | `away` | its data may be on another machine than its folder |
//! | `came-home` | only while a step is judged: the ledger has moved back to the machine with its folder |
//! | `dropped-sidecar` | only while an event is judged: an engine without Shoal could not start the sidecar |
//! | `undone`, `automatic` | its last update was undone; it has had hours for automatic updates |

use super::registry::Release;

/// What the judge expects of a step, apart from equal results.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cost {
    /// No longer outage than under Compose, and no restart that Compose does not make.
    AsCompose,
    /// It may restart the app.
    Restart,
    /// Compose has no such step, or machines are off. Only the results count.
    Any,
}

pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) weight: u32,
    /// Facts that must hold before it, or with `!` must not hold.
    pub(crate) needs: &'static str,
    /// The same, afterwards.
    pub(crate) gives: &'static str,
    /// What the registry gets first.
    pub(crate) release: Option<Release>,
    pub(crate) compose: &'static str,
    /// `None`: the same as with Compose.
    pub(crate) shoal: Option<&'static str>,
    /// Whether it can be typed on a machine without the app's folder.
    pub(crate) is_anywhere: bool,
    pub(crate) cost: Cost,
    /// Whether the client waits meanwhile, because the step removes the writes of its time on purpose.
    pub(crate) is_unvisited: bool,
}

const fn step(name: &'static str, weight: u32, needs: &'static str, gives: &'static str) -> Step {
    Step {
        name,
        weight,
        needs,
        gives,
        release: None,
        compose: "",
        shoal: None,
        is_anywhere: false,
        cost: Cost::AsCompose,
        is_unvisited: false,
    }
}

impl Step {
    const fn both(mut self, script: &'static str) -> Self {
        self.compose = script;
        self
    }

    const fn shoal(mut self, script: &'static str) -> Self {
        self.shoal = Some(script);
        self
    }

    const fn anywhere(mut self) -> Self {
        self.is_anywhere = true;
        self
    }

    const fn after(mut self, release: Release) -> Self {
        self.release = Some(release);
        self
    }

    const fn costs(mut self, cost: Cost) -> Self {
        self.cost = cost;
        self
    }

    const fn unvisited(mut self) -> Self {
        self.is_unvisited = true;
        self
    }

    /// Whether it concerns all apps of a lab. Its name has capital letters then, and `home.rs` has its actions.
    pub(crate) fn is_event(&self) -> bool {
        self.name.starts_with(|letter: char| letter.is_uppercase())
    }
}

const UP: &str = "made runs !stopped !edited";
/// `app update` starts nothing that was stopped.
const PULL_AND_UP: &str =
    "c pull -q; c up -d --no-deps $(c ps --services) $(c ps -a --services | grep -x migrate)";

#[rustfmt::skip]
pub(crate) const STEPS: &[Step] = &[
    // The first steps.
    step("begin", 0, "", "shoal known made runs").both("c up -d").shoal("shoal compose up -d"),
    step("begin-with-compose", 0, "", UP).both("c up -d"),
    // Steps of the owner.
    step("up", 8, "", UP).both("c up -d").anywhere(),
    step("up-and-wait", 3, "!crash-loop !migration", UP).both("c up -d --wait"),
    step("up-with-profile", 6, "profile", "made runs !stopped !edited profiled").both("c --profile tools up -d"),
    step("page-up", 3, "shoal !edited", UP).both("c up -d").shoal(r#"page '"Kind": "Up", "Edit": {"Base": "REVISION"}, "Prune": false, "Pull": false'"#),
    step("page-restart", 2, "shoal made", "runs !stopped").both("c restart").shoal(r#"page '"Kind": "App", "Verb": "Restart"'"#),
    step("restart", 5, "made", "runs !stopped").both("c restart").anywhere(),
    step("stop", 2, "made", "!runs stopped").both("c stop").anywhere(),
    step("start", 8, "made stopped", "runs !stopped").both("c start").anywhere(),
    step("down", 2, "made", "!made !runs").both("c down").anywhere(),
    step("down-and-up", 3, "made", UP).both("c down; c up -d"),
    // If no other container runs, Compose removes the network, and can't start those that it has kept.
    step("down-one-and-up", 2, "made runs !stopped !migration !crash-loop", UP).both("c down db; c up -d"),
    step("docker-stop", 3, "made runs", "!runs stopped halted").both("docker stop $(container db)").anywhere(),
    step("docker-stop-front", 6, "made front", "stopped halted").both("docker stop $(container web)").anywhere(),
    step("docker-restart", 2, "made runs !sidecar", "").both("docker restart $(container db)").anywhere(),
    step("edit-env", 2, "", "edited").both("sed -i s/^WORD=.*/WORD=word-$N/ .env"),
    step("edit-env-and-up", 4, "", UP).both("sed -i s/^WORD=.*/WORD=word-$N/ .env; c up -d"),
    step("edit-file-and-up", 3, "", UP).both("sed -i s/edition-[0-9]*/edition-$N/ compose.yaml; c up -d"),
    step("edit-config", 4, "!edited", "config-edited").both("echo $N >conf/setting"),
    step("interrupt-up", 3, "", UP).both("sed -i s/^WORD=.*/WORD=word-$N/ .env; interrupt up -d; c up -d").costs(Cost::Restart),
    step("pull", 2, "", "edited !undone").after(Release::Good).both("c pull -q"),
    step("pull-and-up", 3, "", "made runs !stopped !edited !undone").after(Release::Good).both("c pull -q; c up -d"),
    step("update", 6, "shoal made runs !edited", "!undone").after(Release::Good).both(PULL_AND_UP).shoal("shoal app update $APP").anywhere(),
    step("update-other-platform", 3, "shoal made runs !edited !undone two-platforms", "").after(Release::OtherPlatform).shoal("shoal app update $APP"),
    step("update-badly", 3, "shoal made runs !stopped !edited", "!undone").after(Release::Bad).both("").shoal("! shoal app update $APP").costs(Cost::Any),
    step("update-and-undo", 3, "shoal made runs !stopped !edited !failing-check !crash-loop !pull-always", "undone").after(Release::Good).shoal("shoal app update $APP; c undo --yes").costs(Cost::Any).unvisited(),
    step("update-by-itself", 20, "shoal undone !automatic", "automatic").shoal("shoal app update $APP --auto $(date -d -5min +%H:%M)-$(date -d +9min +%H:%M); sleep 25; shoal app update $APP --auto off"),
    step("take-over", 30, "!shoal", "shoal known made runs !stopped !edited").both("c up -d").shoal("shoal compose up -d --yes").costs(Cost::Restart),
    step("interrupt-take-over", 10, "!shoal", "shoal known made runs !stopped !edited").both("c up -d").shoal("C='shoal compose'; interrupt up -d --yes; c up -d --yes").costs(Cost::Restart),
    step("back-to-compose", 3, "shoal !away !unnamed-volume", "!shoal made runs !stopped !edited").both("c down; c up -d").shoal("c down; plain up -d").costs(Cost::Restart),
    // Steps of Shoal alone.
    step("wait", 2, "made", "").both("sleep 25"),
    step("copies", 10, "shoal !copies", "copies made runs !stopped !edited").both("c up -d").shoal("c up -d --copies 2 --copy-every 10s --restore-after 20s"),
    step("quick-copies", 5, "shoal !copies", "copies made runs !stopped !edited").both("c up -d").shoal("c up -d --copies 2 --restore-after 20s"),
    step("down-into-copies", 6, "shoal made runs copies three !away !stopped !unnamed-volume", UP).both("c down; c up -d").shoal("until_copied; c down; soon is_last_write_copied; c up -d").costs(Cost::Any),
    step("fill-cache", 10, "shoal made runs copies three !away !stopped cache", "").shoal("fill_cache; soon is_copied filled; ! is_copied cache/filled"),
    step("read-folder", 10, "shoal made runs !stopped folder away", "").shoal("soon is_folder_current"),
    step("use-share", 10, "shoal made runs !stopped share", "").shoal(r#"c exec -T db sh -c "echo $APP-$N >/nas/note"; grep -qx $APP-$N /srv/nas/$APP/note"#),
    step("restore-backup", 2, "shoal made runs !stopped !edited !migration !sidecar", "").both("c stop; c start").shoal("c stop; soon backup create; c start; mark; backup restore --app $APP --force; c start; soon is_unmarked").costs(Cost::Any).unvisited(),
    step("move-app", 3, "shoal made runs three !stopped", "away").shoal("shoal volume move $APP $(other_machine)").costs(Cost::Restart),
    step("move", 6, "shoal made runs three !stopped", "away").shoal("shoal volume move ${APP}_db 1 $(other_machine)").costs(Cost::Restart),
    step("move-migration", 0, "shoal made runs three !stopped migration", "away").shoal("shoal volume move ${APP}_migrate 1 $(other_machine)").costs(Cost::Restart),
    step("snapshot", 2, "shoal made", "").shoal("shoal snapshot create $APP"),
    step("drill", 4, "shoal made runs copies three !stopped !failing-check !crash-loop", "").shoal("until_copied; shoal drill $APP"),
    step("up-elsewhere", 20, "!shoal known made runs three", "").shoal("elsewhere shoal compose -p $APP up -d || true"),
    step("up-in-copy", 20, "!shoal made runs three", "").shoal("copy_elsewhere; elsewhere shoal compose -f /srv/copy/$APP/compose.yaml up -d || true"),
    // For measurements.
    step("fill", 0, "made runs", "").both("c exec -T db dd if=/dev/urandom of=/data/big bs=1M count=100 conv=fsync"),
    step("usual-copies", 0, "shoal", "copies").both("c up -d").shoal("c up -d --copies 2; until_copied"),
    // The last steps.
    step("leave", 0, "", "!shoal !away !copies made runs !stopped !edited").both("c up -d --force-recreate").shoal("as_advised leave").costs(Cost::Restart),
    step("interrupt-leave", 0, "", "!shoal !away !copies made runs !stopped !edited").both("c up -d --force-recreate").shoal("as_advised leave_twice").costs(Cost::Restart),
    // Events.
    step("JOIN", 4, "!three", "three"),
    step("REBOOT", 4, "", "").costs(Cost::Any),
    step("BLACKOUT", 2, "", "").costs(Cost::Any),
    step("POWER-CUT", 3, "three", "away").costs(Cost::Any),
    step("OTHER-REBOOT", 2, "three", "").costs(Cost::Any),
    step("DRAIN", 3, "three", "away").costs(Cost::Any),
    step("REBALANCE", 1, "three", "away").costs(Cost::Restart),
    step("BACKUP", 2, "", ""),
];

pub(crate) fn named(name: &str) -> Option<&'static Step> {
    STEPS.iter().find(|one| one.name == name)
}
