//! The actions of the page that have no plan: lists, snapshots, schedules and settings.

use serde::Deserialize;
use shoal_scheduler::condition::Remedy;

use crate::error::CliError;

/// The keys for cloud storage begin like this. Other variables could change what the command does.
const KEYS: [&str; 6] = ["AWS_", "AZURE_", "B2_", "OS_", "RESTIC_REST_", "ST_"];

/// It has no `Debug`, because of the passwords. They stay out of the arguments, which all users of a machine can read.
#[derive(Deserialize)]
#[serde(tag = "Kind", rename_all_fields = "PascalCase")]
pub(super) enum Care {
    ListVersions {
        app: String,
    },
    ScheduleUpdates {
        app: String,
        hours: String,
    },
    ListSnapshots,
    CreateSnapshot {
        app: String,
    },
    RestoreSnapshot {
        id: String,
    },
    RemoveSnapshot {
        id: String,
    },
    AddAddress {
        id: String,
    },
    RemoveAddress {
        id: String,
    },
    ShowBackups,
    ScheduleBackups {
        repository: String,
        password: String,
        every: String,
        keys: String,
    },
    EndBackups,
    ListRecipients,
    AddRecipient {
        url: String,
    },
    RemoveRecipient {
        id: String,
    },
    TestRecipients,
    Remedy {
        remedy: Remedy,
    },
}

impl Care {
    /// The command, its options and its operands.
    pub(super) fn command(&self) -> (&'static str, Vec<Option<String>>, Vec<String>) {
        let (command, option, operand) = match self {
            Self::ListVersions { app } => ("app history --format=json", None, Some(app)),
            Self::ScheduleUpdates { app, hours } => {
                ("app update", Some(format!("--auto={hours}")), Some(app))
            }
            Self::ListSnapshots => ("snapshot ls --format=json", None, None),
            Self::CreateSnapshot { app } => ("snapshot create", None, Some(app)),
            Self::RestoreSnapshot { id } => ("snapshot restore", None, Some(id)),
            Self::RemoveSnapshot { id } => ("snapshot rm", None, Some(id)),
            Self::AddAddress { id } => ("address add", None, Some(id)),
            Self::RemoveAddress { id } => ("address rm", None, Some(id)),
            Self::ShowBackups => ("backup schedule", None, None),
            Self::ScheduleBackups { every, .. } => {
                ("backup schedule", Some(format!("--every={every}")), None)
            }
            Self::EndBackups => ("backup schedule --off", None, None),
            Self::ListRecipients => ("notify ls --format=json", None, None),
            Self::AddRecipient { .. } => ("notify add -", None, None),
            Self::RemoveRecipient { id } => ("notify rm", None, Some(id)),
            Self::TestRecipients => ("notify test", None, None),
            Self::Remedy { remedy } => {
                let (command, operand) = remedy.command();
                return (command, Vec::new(), vec![operand.to_owned()]);
            }
        };
        (
            command,
            vec![option],
            operand.into_iter().cloned().collect(),
        )
    }

    pub(super) fn input(&self) -> &str {
        match self {
            Self::AddRecipient { url } => url,
            _ => "",
        }
    }

    pub(super) fn variables(&self) -> Result<Vec<(&str, &str)>, CliError> {
        let Self::ScheduleBackups {
            repository,
            password,
            keys,
            ..
        } = self
        else {
            return Ok(Vec::new());
        };
        let mut all = vec![
            ("RESTIC_REPOSITORY", &repository[..]),
            ("RESTIC_PASSWORD", password),
        ];
        for (number, line) in (1..)
            .zip(keys.lines().map(str::trim))
            .filter(|(_, line)| !line.is_empty())
        {
            let pair = line
                .split_once('=')
                .filter(|(name, _)| KEYS.iter().any(|start| name.starts_with(start)));
            all.push(pair.ok_or_else(|| {
                CliError::failed(format!("line {number} of the keys must be NAME=VALUE, with a name that begins with one of {}", KEYS.join(", ")))
            })?);
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_no_arguments_and_only_those_of_storage_pass() {
        let with = |keys: &str| Care::ScheduleBackups {
            repository: "rest:https://me:secret@nas".into(),
            password: "secret".into(),
            every: "24h".into(),
            keys: keys.into(),
        };
        let good = with("\nB2_ACCOUNT_KEY=secret=\r\n");
        assert_eq!(good.variables().unwrap()[2], ("B2_ACCOUNT_KEY", "secret="));
        assert!(!format!("{:?}", good.command()).contains("secret"));
        let refusal = with("LD_PRELOAD=secret").variables().unwrap_err();
        assert!(!refusal.to_string().contains("secret"));
    }
}
