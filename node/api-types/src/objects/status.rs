//! The answer of `GET /shoal/v1/status`, for `shoal status` and the page.

objects! {
    #[non_exhaustive]
    pub struct Status {
        alarms: Vec<String>,
        warnings: Vec<String>,
        apps: Vec<AppStatus>,
        machines: Vec<MachineStatus>,
        /// Whether somebody gets a message about alarms. `None`: the client may not know.
        notifies: Option<bool>,
    }

    /// A Compose project, a stack, or a service without a stack.
    #[non_exhaustive]
    pub struct AppStatus {
        name: String,
        /// `compose`, `stack` or `service`.
        kind: String,
        /// `running`, `incomplete`, `stopped`, or `down` if only its files are left.
        state: String,
        running: u64,
        desired: u64,
        #[serde(rename = "URLs")]
        urls: Vec<String>,
        /// Its copies and backups, in words.
        protection: String,
        /// Whether all its data would outlive a disk.
        is_protected: bool,
/// What its operation does now. Empty: it has none.
operation: String,
        /// The newest revision of its files. Empty: the cluster has none.
        revision: String,
        warnings: Vec<String>,
    }

    #[non_exhaustive]
    pub struct MachineStatus {
        name: String,
        state: String,
        /// What its death would cost, the worst first.
        if_it_dies: Vec<String>,
    }

    /// A setting that a plan would change.
    #[non_exhaustive]
    pub struct ChangedSetting {
        service: String,
        setting: String,
        from: Option<String>,
        to: Option<String>,
    }

    /// A part of the answer of `POST /shoal/v1/plan`.
    #[non_exhaustive]
    pub struct ChangedSettings {
        settings: Vec<ChangedSetting>,
    }
}
