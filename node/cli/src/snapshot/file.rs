//! `shoal snapshot get` and `backup get`: one file, without a restore.

use std::{
    io::Write,
    path::{Component, Path, PathBuf},
};

use clap::Args;
use serde_json::json;
use shoal_api_types::jobs::{FileRequest, FileSource};
use shoal_client::error::CliError;
use shoal_scheduler::{
    spec::{Folder, MountType, ServiceSpec},
    volume::name_on_engine,
};

use crate::{format::words::harmless, restoring::JOB_TIME_MAX, session::Session, streamed};

#[derive(Args, Debug)]
pub(crate) struct FileArgs {
    /// SERVICE:/PATH/IN/CONTAINER, VOLUME/PATH, or a path in a folder of the app; a folder comes as a tar archive
    path: String,
    /// Write to this new file instead of the standard output
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

impl FileArgs {
    /// `volumes`: the names of the volumes that can be read, each with its snapshot.
    pub(crate) async fn get(
        &self,
        session: &mut Session,
        specs: &[ServiceSpec],
        volumes: Vec<(String, FileSource)>,
    ) -> Result<(), CliError> {
        let mut places = places(&self.path, specs);
        places.retain(|(volume, _)| volumes.iter().any(|(name, _)| name == volume));
        places.dedup();
        let requests = Vec::from_iter(places.iter().flat_map(|(volume, path)| {
            let sources = volumes.iter().filter(move |(name, _)| name == volume);
            sources.map(|(volume, source)| FileRequest {
                source: source.clone(),
                volume: volume.clone(),
                path: path.display().to_string(),
            })
        }));
        let [request] = &requests[..] else {
            let names = Vec::from_iter(volumes.iter().map(|(name, _)| name.as_str())).join(", ");
            let count = if requests.is_empty() {
                "none"
            } else {
                "several"
            };
            return Err(CliError::failed(harmless(&format!(
                "{} names {count} of these volumes: {names}. Write SERVICE:/PATH or VOLUME/PATH. For a backup of several zones, add --zone",
                self.path
            ))));
        };
        let client = session.client.patient(JOB_TIME_MAX);
        let mut body = client
            .stream_of(
                hyper::Method::POST,
                "/shoal/v1/snapshots/file",
                Some(&json!(request)),
            )
            .await?;
        let Some(output) = &self.output else {
            while let Some(piece) = streamed::next(&mut body, "the file").await? {
                session.out.data(piece)?;
            }
            return Ok(());
        };
        let failure =
            |error| CliError::failed(format!("can't create {}: {error}", output.display()));
        let mut file =
            tempfile::NamedTempFile::new_in(output.parent().unwrap_or(output)).map_err(failure)?;
        while let Some(piece) = streamed::next(&mut body, "the file").await? {
            file.write_all(&piece).map_err(failure)?;
        }
        file.persist_noclobber(output)
            .map(drop)
            .map_err(|refusal| failure(refusal.error))
    }
}

/// What a user's path may mean: the name of a volume, and a path in it.
fn places(text: &str, specs: &[ServiceSpec]) -> Vec<(String, PathBuf)> {
    let (volume, path) = text.split_once('/').unwrap_or((text, ""));
    let mut all = vec![(volume.to_owned(), PathBuf::from(path))];
    for spec in specs {
        all.extend(match text.split_once(":/") {
            Some((name, path)) => in_container(spec, name, &Path::new("/").join(path)),
            None => std::path::absolute(text)
                .ok()
                .and_then(|path| in_folder(spec, &path)),
        });
    }
    all.retain(|(_, path)| path.components().all(|part| part != Component::ParentDir));
    all.sort();
    all
}

fn in_container(spec: &ServiceSpec, name: &str, path: &Path) -> Option<(String, PathBuf)> {
    let (name, slot) = name.split_once('.').unwrap_or((name, "1"));
    let is_named = spec.name == name
        || spec
            .stack()
            .is_some_and(|stack| spec.name == ServiceSpec::name_in_stack(stack, name));
    let mounts = spec
        .container()
        .mounts
        .iter()
        .filter(|mount| is_named && path.starts_with(&mount.target));
    let mount = mounts.max_by_key(|mount| mount.target.len())?;
    let below = path.strip_prefix(&mount.target).ok()?;
    match mount.kind {
        MountType::Bind => in_folder(spec, &Path::new(&mount.source).join(below)),
        _ => Some((
            name_on_engine(&mount.source, &spec.name, slot, ""),
            below.to_owned(),
        )),
    }
}

fn in_folder(spec: &ServiceSpec, path: &Path) -> Option<(String, PathBuf)> {
    spec.extras().folders.iter().find_map(|folder| {
        Some((
            folder.anchor.strip_prefix(Folder::ANCHORS)?.to_owned(),
            path.strip_prefix(&folder.path).ok()?.to_owned(),
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_mount_counts_and_no_path_leaves_its_volume() {
        let mounts = json!([{"Type": "volume", "Source": "outer", "Target": "/data"}, {"Type": "volume", "Source": "inner-{{.Task.Slot}}", "Target": "/data/in"}]);
        let specs = [crate::restoring::read(
            &json!({"Name": "shop_db", "Labels": {ServiceSpec::STACK_LABEL: "shop"}, "TaskTemplate": {"ContainerSpec": {"Mounts": mounts}}}),
        )];
        for (text, volume, path) in [
            ("db:/data/index", "outer", "index"),
            ("shop_db.2:/data/in/a b", "inner-2", "a b"),
            ("outer/a/b", "outer", "a/b"),
        ] {
            assert!(
                places(text, &specs).contains(&(volume.to_owned(), path.into())),
                "{text}"
            );
        }
        assert_eq!(places("db:/data/../other/file", &specs), []);
    }
}
