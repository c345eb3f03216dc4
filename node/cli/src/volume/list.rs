//! `shoal volume ls`: where the data is, and what protects it.

use std::collections::{BTreeMap, BTreeSet};

use shoal_api_types::{
    objects::Volume,
    protection::{Protection, VolumeStatus},
};
use shoal_client::{error::CliError, query::Target};
use shoal_options::size;

use crate::{
    format::{
        human,
        rows::{Layout, ListArgs, row},
        words::harmless,
    },
    session::Session,
    snapshot::name_of,
    zone::ZoneArgs,
};

const LAYOUT: Layout = Layout {
    table: "{{.Name}}\t{{.Node}}\t{{.Service}}\t{{.Size}}\t{{.FirstUsed}}\t{{.Copies}}\t{{.Backup}}\t{{.Verified}}\t{{.State}}",
    headers: &[
        ("Name", "VOLUME NAME"),
        ("Node", "NODE"),
        ("Service", "SERVICE"),
        ("Size", "SIZE"),
        ("FirstUsed", "FIRST USED"),
        ("Copies", "COPIES"),
        ("Backup", "BACKUP"),
        ("Verified", "VERIFIED"),
        ("State", "STATE"),
    ],
    quiet: "Name",
};

pub(super) async fn run(
    session: &mut Session,
    args: ListArgs,
    zone: &ZoneArgs,
) -> Result<(), CliError> {
    let zone = zone.checked(session).await?;
    if let Some(zone) = zone {
        crate::zone::check_followed(session, zone).await?;
    }
    let volumes: Vec<Volume> = session
        .client
        .get(Target::new("/shoal/v1/volumes").maybe("zone", zone))
        .await?;
    // Older agents lack this route.
    let mut protection: Protection = session
        .client
        .find("/shoal/v1/protection")
        .await?
        .unwrap_or_default();
    protection
        .volumes
        .retain(|one| zone.is_none() || volumes.iter().any(|volume| volume.node == one.node));
    let overview = crate::recover::overview(session).await.unwrap_or_default();
    let now = (session.now)();
    let rows = volumes.iter().map(|volume| {
        let (service, slot) = (volume.service.as_str(), volume.slot());
        let status = protection.volumes.iter().find(|one| {
            !volume.is_left
                && one.service == service
                && volume.node == one.node
                && one.name == name_of(volume)
        });
        let status = status.cloned().unwrap_or_default();
        let service = match slot.is_empty() || volume.is_left {
            _ if volume.used_by.is_some() => {
                volume.used_by.as_deref().unwrap_or_default().join(",")
            }
            true => service.to_owned(),
            false if status.slot.contains('@') => format!("{service}.{}", status.slot),
            false => format!("{service}.{slot}"),
        };
        let bytes = volume.bytes;
        let state = match (state_of(volume, &status), overview.mirror_of(&status.name)) {
            (IN_USE, Some(mirror)) => mirror.to_string(),
            (state, _) => state.to_owned(),
        };
        row([
            ("Name", name_of(volume)),
            ("Node", volume.node.clone()),
            ("Service", service),
            ("Size", bytes.map_or_else(|| "-".to_owned(), size::show)),
            ("Copies", copies_of(volume, &status, now)),
            (
                "Backup",
                if status.is_backup_damaged {
                    "damaged".to_owned()
                } else {
                    ago(status.backed_up_at, now)
                },
            ),
            ("Verified", ago(status.verified_at, now)),
            ("State", state),
            (
                "FirstUsed",
                human::ago(volume.first_used_at.as_deref().unwrap_or_default(), now),
            ),
        ])
    });
    args.print(&mut session.out, &LAYOUT, rows.collect())?;
    for gap in gaps(&protection).iter().filter(|_| args.is_table()) {
        session.out.note(&harmless(gap))?;
    }
    if args.is_table() {
        crate::recover::warn(session, &overview)?;
    }
    let aside = volumes.iter().flat_map(|volume| {
        let snapshots = volume.copies.iter().flat_map(|copies| &copies.set_aside);
        snapshots.map(|one| {
            (
                one.id.as_str(),
                (
                    one.node.as_deref().unwrap_or_default(),
                    volume.service.as_str(),
                ),
            )
        })
    });
    let aside: BTreeMap<_, _> = aside.collect();
    for (id, (node, service)) in aside.into_iter().filter(|_| args.is_table()) {
        session.out.note(&harmless(&format!(
            "warning: a restore has replaced data that {node} had of {service}, which may be newer. To go back to it: shoal snapshot \
             restore {id}. To delete it: shoal snapshot rm {id}"
        )))?;
    }
    Ok(())
}

/// The machines with copies, each with the age of its copy.
fn copies_of(volume: &Volume, status: &VolumeStatus, now: jiff::Timestamp) -> String {
    let copies = volume
        .copies
        .iter()
        .flat_map(|copies| &copies.kept)
        .filter(|_| {
            !name_of(volume).ends_with(shoal_scheduler::spec::Folder::FIXED)
                || !status.name.is_empty()
        })
        .map(|copy| {
            let age = human::ago(&copy.taken_at, now).to_lowercase();
            let state = match status
                .copies
                .iter()
                .find(|one| copy.node.as_ref() == Some(&one.node))
            {
                Some(one) if one.is_damaged => "damaged",
                Some(one) if one.is_down => "down",
                None if !status.name.is_empty() => "no longer updated",
                Some(_) if status.is_unchanged => "up to date",
                _ => age.trim_end_matches(" ago"),
            };
            format!("{} ({state})", copy.node.as_deref().unwrap_or_default())
        });
    Some(Vec::from_iter(std::collections::BTreeSet::from_iter(copies)).join(", "))
        .filter(|all| !all.is_empty())
        .unwrap_or("-".to_owned())
}

const IN_USE: &str = "in use";

fn state_of<'a>(volume: &'a Volume, status: &'a VolumeStatus) -> &'a str {
    let moving = volume.current_move.as_ref().map(|one| &one.message);
    let copying = volume
        .copies
        .as_ref()
        .and_then(|copies| copies.troubles.first());
    let usual = if volume.used_by.is_some() {
        "shared"
    } else {
        IN_USE
    };
    match (volume.is_left, volume.is_down) {
        (true, _) if volume.is_partial => "partial copy",
        (true, _) if volume.is_copy => "outdated copy",
        (true, false) => "left behind",
        (true, true) => "left behind, node is down",
        (false, true) => "node is down",
        (false, false) if volume.is_missing == Some(true) => {
            "missing: mount its disk, or restore a copy or a backup"
        }
        (false, false) => moving
            .or(status.trouble.as_ref())
            .or(copying)
            .map_or(usual, String::as_str),
    }
}

/// `at`: in seconds since 1970.
fn ago(at: Option<u64>, now: jiff::Timestamp) -> String {
    at.map_or("-".to_owned(), |at| {
        format!(
            "{} ago",
            human::span(now.as_second().saturating_sub_unsigned(at))
        )
    })
}

/// What is not protected.
fn gaps(protection: &Protection) -> Vec<String> {
    let bare = protection.volumes.iter().filter(|one| !one.is_protected());
    let bare = Vec::from_iter(BTreeSet::from_iter(
        bare.map(|one| one.folder.as_deref().unwrap_or(&one.name)),
    ));
    let mut all = Vec::from_iter(
        (!bare.is_empty())
            .then(|| format!("Not protected by a copy or a backup: {}", bare.join(", "))),
    );
    all.extend(
        protection
            .left_out
            .iter()
            .map(|one| format!("Copies and backups leave out {one}")),
    );
    all.extend(
        protection
            .image_troubles
            .iter()
            .map(|(service, trouble)| format!("warning: service {service}: {trouble}")),
    );
    all.extend(
        protection
            .schedule
            .iter()
            .flat_map(|one| &one.trouble)
            .map(|trouble| format!("warning: scheduled backups fail: {trouble}")),
    );
    all
}
