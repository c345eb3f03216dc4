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
        /// What would make the cluster better, although nothing is wrong.
        advice: Vec<String>,
        round: RoundStatus,
    }

    /// The last order to upgrade or reboot all machines, in words. All are empty if there is none.
    #[non_exhaustive]
    pub struct RoundStatus {
        name: String,
        /// Empty: it is complete.
        progress: String,
        failure: String,
    }

    /// The body of `POST /shoal/v1/round`.
    #[non_exhaustive]
    pub struct RoundOrder {
        version: String,
        /// The SHA-256 of the package for each of Debian's architectures. Empty: the machines reboot.
        packages: super::Labels,
        first_zone: Option<String>,
    }

    /// The newer images of an app, and its updates to them.
    #[non_exhaustive]
    pub struct AppUpdate {
        /// The images that have newer versions.
        newer: Vec<String>,
        /// Those whose newer versions have failed, or were undone.
        skipped: Vec<String>,
        /// Of these, the ones that the app has had and left, although they have not failed.
        undone: Vec<String>,
        /// For some of all these images: the present and the newer version from their labels, in words.
        versions: super::Labels,
        /// A sentence for each image for which no registry is asked.
        unchecked: Vec<String>,
        /// A sentence for each registry that could not be asked.
        unanswered: Vec<String>,
        /// When it is updated by itself. Empty: never.
        window: String,
        /// Why that can't be done. Empty: it can.
        hindrance: String,
        /// What its update does now. Empty: it has none.
        activity: String,
        /// When the last one has ended, in seconds since 1970.
        ended_at: u64,
        /// Why that has failed. Empty: it has not.
        failure: String,
    }

    /// A Compose project, a stack, or a service without a stack.
    #[non_exhaustive]
    pub struct AppStatus {
        name: String,
        /// `compose`, `stack` or `service`.
        kind: String,
        /// `running`, `incomplete`, `frozen`, `stopped`, or `down` if only its files are left.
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
        /// The machines that run it.
        machines: Vec<String>,
        /// The bytes that it was measured to need.
        memory: u64,
        update: AppUpdate,
        warnings: Vec<String>,
        /// Further ones. A list of all apps leaves these out, because one of its own warnings sums them up.
        grouped_warnings: Vec<String>,
    }

    #[non_exhaustive]
    pub struct MachineStatus {
        name: String,
        state: String,
        /// What its death would cost, the worst first.
        if_it_dies: Vec<String>,
        /// The apps that would come back by themselves.
        comebacks: Vec<Comeback>,
        memory: Option<MachineMemory>,
    }

    /// The forecast for an app whose machine dies. Times are in seconds.
    #[non_exhaustive]
    pub struct Comeback {
        app: String,
        after: u64,
        /// The most that it would lose.
        lost_writes: u64,
    }

    /// In bytes.
    #[non_exhaustive]
    pub struct MachineMemory {
        /// What the machine has for apps.
        size: u64,
        used: u64,
    }

    /// The answer of `GET /shoal/v1/rebalance`.
    #[non_exhaustive]
    pub struct Rebalance {
        moves: Vec<AppMove>,
        /// The name of each machine, with its memory after the moves.
        machines: Vec<(String, MachineMemory)>,
    }

    #[non_exhaustive]
    pub struct AppMove {
        app: String,
        from: String,
        to: String,
        #[serde(rename = "ToID")]
        to_id: String,
        memory: u64,
        /// The names of the services and the slots whose data has to be moved. The others follow.
        slots: Vec<(String, u64)>,
        /// The folders that the app would no longer use.
        folders: Vec<String>,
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
