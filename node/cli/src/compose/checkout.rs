//! `shoal compose checkout` and `history`: the files of a project that the cluster keeps.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt},
    path::{Component, Path, PathBuf},
};

use clap::Args;
use shoal_api_types::{apps::project::ProjectFiles, bundle};
use shoal_client::error::CliError;
use shoal_compose::{Environment, discovery};

use super::reading::{self, ProjectArgs};
use crate::{
    format::{
        human,
        rows::{Layout, ListArgs, row},
        words::harmless,
    },
    revisions::{Revisions, origin_of},
    session::Session,
};

/// Files from outside of the project's folder go into this one.
const OUTSIDE: &str = "outside";
const LAYOUT: Layout = Layout {
    table: "{{.Revision}}\t{{.Created}}\t{{.From}}",
    headers: &[
        ("Revision", "REVISION"),
        ("Created", "CREATED"),
        ("From", "FROM"),
    ],
    quiet: "Revision",
};

#[derive(Args, Debug)]
pub(super) struct CheckoutArgs {
    /// Files there that differ are kept as NAME.replaced-1 [default: the app's folder, or with -p or --revision, one with the app's name]
    folder: Option<PathBuf>,
}

pub(super) async fn history(
    session: &mut Session,
    project: &str,
    list: &ListArgs,
) -> Result<(), CliError> {
    let now = (session.now)();
    let rows = Revisions::of(session, project)
        .await?
        .all
        .into_iter()
        .map(|(revision, secret)| {
            row([
                ("Revision", revision.to_string()),
                ("Created", human::ago(&secret.created_at, now)),
                ("From", origin_of(&secret)),
            ])
        });
    list.print(&mut session.out, &LAYOUT, rows.collect())
}

pub(super) async fn run(
    session: &mut Session,
    project: &ProjectArgs,
    args: CheckoutArgs,
) -> Result<(), CliError> {
    let name = project.name()?;
    let mut opened = reading::open(session, &name, project.revision.as_deref()).await?;
    let shell = Environment::current().map_err(CliError::Failed)?;
    let usual = if shell.base_dir.ends_with(&name) {
        "."
    } else {
        &name
    };
    let folder = shell.absolute(
        args.folder
            // In the app's own folder, old files would reach its containers as edits.
            .or(project
                .revision
                .as_ref()
                .map(|_| format!("{name}-{}", opened.revision).into()))
            .or_else(|| project.own_folder())
            .unwrap_or(usual.into()),
    );
    if !folder.ends_with(&name) && project.own_folder().as_ref() != Some(&folder) {
        add_name(&mut opened.files, &name);
    }
    check_out(session, &name, &opened, &folder).await
}

/// Writes the files of a project into a folder with its name, unless this machine has them. People who are no admins may
/// have stored the path of the former folder, so nothing is written there.
pub(crate) async fn write_if_missing(session: &mut Session, name: &str) -> Result<(), CliError> {
    let Some(opened) = crate::revisions::open(session, name, None).await? else {
        return Ok(());
    };
    let folder = Environment::current()
        .map_err(CliError::Failed)?
        .absolute(inside(Path::new(name)));
    let has_files = opened
        .files
        .compose_files
        .iter()
        .any(|file| opened.files.folder.join(file).exists());
    match (has_files, folder.symlink_metadata().is_ok()) {
        (true, _) => Ok(()),
        (false, true) => session.out.note(&harmless(&format!(
            "{} exists. To write the files of {name} into it: shoal compose -p {name} checkout",
            folder.display()
        ))),
        (false, false) => check_out(session, name, &opened, &folder).await,
    }
}

pub(super) async fn write_revision(
    session: &mut Session,
    name: &str,
    opened: &shoal_api_types::apps::project::OpenedProject,
    folder: &Path,
) -> Result<(), CliError> {
    let notes = write(&opened.files, folder).map_err(|error| {
        CliError::failed(format!(
            "can't write the files into {}: {error}",
            folder.display()
        ))
    })?;
    notes
        .iter()
        .try_for_each(|note| session.out.note(&harmless(note)))?;
    let revisions = Revisions::of(session, name).await?;
    if revisions.newest().as_ref() == Some(&opened.revision) {
        // If this fails, the next `up` only asks once more.
        let _ = revisions.add_folder(session, folder, true).await;
    }
    Ok(())
}

async fn check_out(
    session: &mut Session,
    name: &str,
    opened: &shoal_api_types::apps::project::OpenedProject,
    folder: &Path,
) -> Result<(), CliError> {
    write_revision(session, name, opened, folder).await?;
    session.out.line(&harmless(&format!(
        "Revision {} of {name} is in {}. To deploy it, type there: {}",
        opened.revision,
        folder.display(),
        command_for(name, &opened.files, folder)
    )))
}

/// Lets the files name their project. Otherwise `up` would start a second app, with the name of the folder.
fn add_name(files: &mut ProjectFiles, name: &str) {
    let lines = [
        format!("name: {name}"),
        format!("COMPOSE_PROJECT_NAME={name}"),
    ];
    if files
        .texts
        .values()
        .flat_map(|text| text.lines())
        .any(|line| lines.iter().any(|one| one == line))
    {
        return;
    }
    let text = files
        .texts
        .entry(files.env_files.last().cloned().unwrap_or(".env".into()))
        .or_default();
    let gap = if text.is_empty() || text.ends_with('\n') {
        ""
    } else {
        "\n"
    };
    text.extend([gap, &lines[1], "\n"]);
}

fn command_for(name: &str, files: &ProjectFiles, folder: &Path) -> String {
    let quoted = |word: &str| shlex::try_quote(word).unwrap_or_default().into_owned();
    let usual = discovery::files(&Environment {
        base_dir: folder.to_owned(),
        ..Environment::default()
    });
    let is_usual = usual
        .into_iter()
        .eq(files.compose_files.iter().map(|path| folder.join(path)));
    let paths = files
        .compose_files
        .iter()
        .filter(|_| !is_usual)
        .map(|path| ("-f", path))
        .chain(files.env_files.iter().map(|path| ("--env-file", path)));
    let mut words = Vec::from_iter(
        files
            .variables
            .iter()
            .filter(|(name, _)| *name != "PWD")
            .map(|(name, value)| format!("{}={}", quoted(name), quoted(value))),
    );
    words.push("shoal compose".to_owned());
    words.extend((!folder.ends_with(name)).then(|| format!("-p {name}")));
    words.extend(
        paths.map(|(option, path)| format!("{option} {}", quoted(&inside(path).to_string_lossy()))),
    );
    words.extend(
        files
            .profiles
            .iter()
            .map(|profile| format!("--profile {}", quoted(profile))),
    );
    words.join(" ") + " up -d"
}

/// The path within the new folder.
fn inside(path: &Path) -> PathBuf {
    let plain = PathBuf::from_iter(
        path.components()
            .filter(|part| matches!(part, Component::Normal(_))),
    );
    if plain == path {
        plain
    } else {
        Path::new(OUTSIDE).join(plain)
    }
}

/// Writes nothing outside of the folder, and overwrites nothing. Returns notes for the user.
fn write(files: &ProjectFiles, folder: &Path) -> io::Result<Vec<String>> {
    fs::create_dir_all(folder)?;
    let mut notes = Vec::from_iter(files.left_out.iter().map(|path| {
        format!(
            "warning: {} is missing, because it was too large, or a secret for some machines only",
            path.display()
        )
    }));
    let scratch = tempfile::Builder::new()
        .permissions(fs::Permissions::from_mode(0o700))
        .tempdir_in(folder)?;
    let new = scratch.path().join("files");
    let place = |path: &Path| {
        let place = PathBuf::from_iter(new.join(inside(path)).components());
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(place.parent().unwrap_or(&new))
            .map(|()| place)
    };
    for (path, packed) in &files.bundles {
        bundle::update(packed.as_bytes(), &place(path)?)?;
    }
    for (path, text) in &files.texts {
        File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(place(path)?)?
            .write_all(text.as_bytes())?;
    }
    for path in files
        .texts
        .keys()
        .chain(files.bundles.keys())
        .filter(|path| inside(path) != **path)
    {
        notes.push(format!(
            "warning: {} was outside of the app's folder. It is now in {}",
            path.display(),
            inside(path).display()
        ));
    }
    merge(&new, folder, &mut notes).map(|()| notes)
}

/// Moves the entries of one folder into another. It follows no link.
fn merge(from: &Path, into: &Path, notes: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()? {
        let (new, place) = (entry.path(), into.join(entry.file_name()));
        match place.symlink_metadata() {
            Ok(old) if old.is_dir() && new.is_dir() => merge(&new, &place, notes)?,
            Ok(old)
                if old.is_file()
                    && old.len() == entry.metadata()?.len()
                    && fs::read(&place).ok() == fs::read(&new).ok() => {}
            Ok(old) => {
                if old.is_file() && new.is_file() {
                    // Only root can give a file away.
                    let _ = std::os::unix::fs::chown(&new, Some(old.uid()), Some(old.gid()));
                    fs::set_permissions(&new, fs::Permissions::from_mode(old.mode() & 0o777))?;
                }
                let mut names = (1..u32::MAX)
                    .map(|number| PathBuf::from(format!("{}.replaced-{number}", place.display())));
                let kept = names
                    .find(|name| name.symlink_metadata().is_err())
                    .ok_or(io::ErrorKind::AlreadyExists)?;
                fs::rename(&place, &kept).and_then(|()| fs::rename(&new, &place))?;
                notes.push(format!("Kept the earlier file as {}", kept.display()));
            }
            Err(_) => fs::rename(&new, &place)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkout_loses_no_file_and_writes_nothing_outside() {
        let top = tempfile::tempdir().unwrap();
        let (app, other) = (top.path().join("app"), top.path().join("other"));
        fs::create_dir(&app)
            .and_then(|()| fs::create_dir(&other))
            .unwrap();
        fs::write(app.join(".env"), "mine").unwrap();
        std::os::unix::fs::symlink(&other, app.join("link")).unwrap();
        let mut files = ProjectFiles::default();
        files.texts = [
            ".env".into(),
            "link/a".into(),
            "../other/b".into(),
            other.join("c"),
        ]
        .map(|path| (path, "new".to_owned()))
        .into();
        for _ in 0..2 {
            write(&files, &app).unwrap();
        }
        let read = |path| fs::read_to_string(app.join(path)).unwrap_or_default();
        assert_eq!(
            [
                ".env",
                ".env.replaced-1",
                ".env.replaced-2",
                "link/a",
                "outside/other/b"
            ]
            .map(read),
            ["new", "mine", "", "new", "new"]
        );
        assert_eq!(fs::read_dir(other).unwrap().count(), 0);
    }
}
