//! The sizes and times in which the short and the long form differ.

use std::time::Duration;

#[derive(Clone, Copy)]
pub(crate) struct Form {
    pub(crate) photos_mb: u32,
    /// The memory of each machine.
    pub(crate) memory: &'static str,
    /// The size of each disk.
    pub(crate) disk: &'static str,
    pub(crate) quiet: Duration,
    /// How long an app eats the processors or the disk.
    pub(crate) eating: Duration,
    /// How long all apps must answer before an event is over.
    pub(crate) steady: Duration,
    /// The limit of each wait for apps, data or machines in an event.
    pub(crate) patience: Duration,
}

impl Form {
    pub(crate) const SHORT: Self = Self {
        photos_mb: 150,
        memory: "4G 2G 1G 4G",
        disk: "8G",
        quiet: Duration::from_secs(120),
        eating: Duration::from_secs(20),
        steady: Duration::from_secs(6),
        patience: Duration::from_secs(150),
    };

    pub(crate) const LONG: Self = Self {
        photos_mb: 1_500,
        memory: Self::SHORT.memory,
        disk: "24G",
        quiet: Duration::from_secs(300),
        eating: Duration::from_secs(120),
        steady: Duration::from_secs(90),
        patience: Duration::from_secs(900),
    };
}
