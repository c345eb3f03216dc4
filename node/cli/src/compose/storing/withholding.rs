//! Takes the variables of some secrets out of a project's stored files: those that constraints keep away from some machines.
//!
//! Any manager can open the stored files. Only the name of such a variable stays in `.env`. A deployment of these files then
//! keeps the secret that the cluster has. A variable that a service gets as well stays, because all machines know its value.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use shoal_api_types::{apps::project::ProjectFiles, objects::spec};
use shoal_compose::{Loaded, definitions};

use super::Project;
use crate::stack::constraints_of;

const COMMENT: &str =
    "# A secret for some machines only. Without a value here, the app keeps the one that it has.\n";

pub(super) fn leave_out_secrets(project: &Project) {
    let variables = &project.environment.variables;
    leave_out(&mut project.files.borrow_mut(), &project.loaded, variables);
}

/// Gives each variable that was left out the value that it has in a folder's own file. The error is the name of one that has none.
pub(in crate::compose) fn put_back_secrets(
    files: &mut ProjectFiles,
    folder: &Path,
) -> Result<(), String> {
    for (path, text) in &mut files.texts {
        let stored = text.clone();
        let is_left_out = |place: &std::ops::Range<usize>| stored[..place.start].ends_with(COMMENT);
        for one in definitions(&stored).iter().rev() {
            if one.value.is_some() || !is_left_out(&one.place) {
                continue;
            }
            let own = std::fs::read_to_string(folder.join(path)).unwrap_or_default();
            let mut known = definitions(&own).into_iter();
            let known = known.rfind(|other| other.name == one.name && other.value.is_some());
            text.replace_range(one.place.clone(), &own[known.ok_or(one.name)?.place]);
        }
    }
    Ok(())
}

fn leave_out(files: &mut ProjectFiles, loaded: &Loaded, variables: &BTreeMap<String, String>) {
    let mut names = of_confined_secrets(files, loaded, variables);
    // A variable that has to stay may need further ones.
    loop {
        let texts = texts_without(files, &names);
        let count = names.len();
        names.retain(|name| !is_needed(name, files, &texts, loaded));
        if names.len() == count {
            files.variables.retain(|name, _| !names.contains(name));
            files.texts = texts;
            return;
        }
    }
}

/// Whether a file has variables for the Compose files, also for included ones.
fn has_variables(files: &ProjectFiles, path: &Path) -> bool {
    path.ends_with(".env") || files.env_files.iter().any(|one| one == path)
}

/// The variables with the value of such a secret. Going by the value also finds `A` in `A=value` and `PASSWORD=$A`.
fn of_confined_secrets(
    files: &ProjectFiles,
    loaded: &Loaded,
    variables: &BTreeMap<String, String>,
) -> BTreeSet<String> {
    let (confined, open): (Vec<_>, Vec<_>) = loaded
        .values
        .iter()
        .partition(|((is_secret, name), _)| *is_secret && constraints_of(loaded, name).is_some());
    let is_confined = |value: &String| {
        let has_it = |all: &[(_, &String)]| all.iter().any(|(_, known)| *known == value);
        !value.is_empty() && has_it(&confined) && !has_it(&open)
    };
    let written = files
        .texts
        .iter()
        .filter(|(path, _)| has_variables(files, path))
        .flat_map(|(_, text)| definitions(text))
        .filter_map(|one| Some((one.name.to_owned(), one.value?)));
    let used = variables.iter().filter(|(name, _)| {
        files.variables.contains_key(*name) || files.texts.values().any(|text| text.contains(*name))
    });
    written
        .chain(used.map(|(name, value)| (name.clone(), value.clone())))
        .filter(|(name, value)| is_confined(value) && !name.starts_with("COMPOSE_"))
        .map(|(name, _)| name)
        .collect()
}

fn texts_without(files: &ProjectFiles, names: &BTreeSet<String>) -> BTreeMap<PathBuf, String> {
    let (mut texts, mut of_shell) = (files.texts.clone(), names.clone());
    for (_, text) in texts
        .iter_mut()
        .filter(|(path, _)| has_variables(files, path))
    {
        let whole = text.clone();
        for one in definitions(&whole)
            .iter()
            .rev()
            .filter(|one| names.contains(one.name))
        {
            of_shell.remove(one.name);
            let has_comment = whole[..one.place.start].ends_with(COMMENT);
            let comment = if has_comment { "" } else { COMMENT };
            // A comment may follow a quoted value, but not a name.
            let is_last = matches!(
                whole[one.place.end..].chars().next(),
                None | Some('\r' | '\n')
            );
            let end = if is_last { "" } else { "\n" };
            text.replace_range(one.place.clone(), &format!("{comment}{}{end}", one.name));
        }
    }
    for name in of_shell {
        let path = files.env_files.last().cloned().unwrap_or(".env".into());
        let text = texts.entry(path).or_default();
        let gap = if text.is_empty() || text.ends_with('\n') {
            ""
        } else {
            "\n"
        };
        text.extend([gap, COMMENT, &name, "\n"]);
    }
    texts
}

/// Whether anything but a secret uses a variable. `texts`: the files without it.
fn is_needed(
    name: &str,
    files: &ProjectFiles,
    texts: &BTreeMap<PathBuf, String>,
    loaded: &Loaded,
) -> bool {
    let lines = |text| str::lines(text).filter(|line| !line.trim_start().starts_with('#'));
    let is_replaced = texts.values().flat_map(|text| lines(text)).any(|line| {
        line.split('$')
            .skip(1)
            .any(|rest| words(rest.trim_start_matches('{'), "_").next() == Some(name))
    });
    let is_passed_on = loaded.project.services.iter().any(|one| {
        let env = spec::of_service(&one.spec).task_template.container_spec.env;
        env.iter()
            .any(|entry| entry.split('=').next() == Some(name))
    });
    let changed = Vec::from_iter(texts.keys().filter(|path| {
        has_variables(files, path)
            && definitions(&texts[*path])
                .iter()
                .any(|one| one.name == name)
    }));
    // A container would get the changed file.
    let mut mounted = files.bundles.keys().chain(&files.left_out);
    let is_mounted = mounted.any(|top| changed.iter().any(|path| path.starts_with(top)));
    // The loader has skipped the services of other profiles. They may name the variable or its file.
    let mut others = texts
        .iter()
        .filter(|(path, _)| !loaded.inactive.is_empty() && !has_variables(files, path))
        .flat_map(|(_, text)| lines(text));
    let may_be_named = others.any(|line| {
        let is_file = |word| {
            changed
                .iter()
                .any(|path| path.file_name() == Path::new(word).file_name())
        };
        let source = line
            .split_once("environment:")
            .map(|(_, rest)| rest.trim_matches([' ', '"', '\'', '}', ',']));
        source != Some(name) && words(line, "_.-/").any(|word| word == name || is_file(word))
    });
    is_replaced || is_passed_on || is_mounted || may_be_named
}

/// `signs`: what words may contain besides letters and digits.
fn words<'a>(line: &'a str, signs: &'a str) -> impl Iterator<Item = &'a str> {
    line.split(|one: char| !one.is_alphanumeric() && !signs.contains(one))
}

#[cfg(test)]
mod tests {
    use shoal_compose::{Dialect, Environment, FileSystem, Options, Source};

    use super::*;

    const CONFINED: &str = "deploy: {placement: {constraints: [node.hostname!=m3]}}";

    fn load(files: &ProjectFiles) -> (Loaded, Environment) {
        let (base_dir, variables) = (PathBuf::from("/app"), files.variables.clone());
        let texts = files.texts.iter();
        let system = FileSystem::of(
            texts
                .map(|(path, text)| (base_dir.join(path), text.clone()))
                .collect(),
        );
        let shell = Environment {
            variables,
            base_dir,
        };
        let environment = shell
            .enter_in(&system, &shell.base_dir, &[], Dialect::Compose)
            .unwrap();
        let source = Source {
            name: "compose.yaml".into(),
            bytes: files.texts[Path::new("compose.yaml")].clone().into(),
        };
        let options = Options {
            dialect: Dialect::Compose,
            ..Options::default()
        };
        let loaded = shoal_compose::load_from(&system, &[source], &environment, &options);
        (loaded.unwrap(), environment)
    }

    /// The stored files of an app. `db`: further keys of the service with the secret, and further services.
    fn stored(db: &str, env: &str, of_shell: Option<&str>) -> ProjectFiles {
        let yaml = format!(
            "services:\n  db:\n    image: db:${{TAG:-1}}\n    secrets: [pw]\n    {db}\nsecrets:\n  pw: {{environment: PW}}\n"
        );
        let mut files = ProjectFiles::default();
        files.texts = [
            ("compose.yaml".into(), yaml),
            (".env".into(), env.to_owned()),
        ]
        .into();
        files
            .variables
            .extend(of_shell.map(|value| ("PW".to_owned(), value.to_owned())));
        let (loaded, environment) = load(&files);
        leave_out(&mut files, &loaded, &environment.variables);
        files
    }

    fn has_password(files: &ProjectFiles) -> bool {
        serde_json::to_string(files).unwrap().contains("hunter2")
    }

    #[test]
    fn stored_files_lack_the_variable_of_a_confined_secret_and_can_be_deployed() {
        for (env, of_shell) in [
            ("PW=hunter2\nTAG=2\n", None),
            ("TAG=2\r\nexport PW = hunter2 # db\r\n", None),
            ("PW=\"a\nhunter2\" # db\nTAG=2", None),
            ("A=hunter2\nPW=${A}\nTAG=2", None),
            ("TAG=2", Some("hunter2")),
            ("PW=hunter2-old\nTAG=2", Some("hunter2")),
        ] {
            let mut files = stored(CONFINED, env, of_shell);
            assert!(!has_password(&files), "{env}");
            let (loaded, environment) = load(&files);
            let secret = &loaded.project.secrets[0];
            assert!(loaded.values.is_empty() && secret.file.is_none(), "{env}");
            assert_eq!(environment.variables["TAG"], "2");
            let before = files.clone();
            leave_out(&mut files, &loaded, &environment.variables);
            assert!(files == before, "{env}");
        }
        let with_profile = format!("{CONFINED}\n  tool: {{image: a, profiles: [b]}}");
        assert!(!has_password(&stored(&with_profile, "PW=hunter2", None)));
    }

    #[test]
    fn a_variable_stays_if_all_machines_may_have_it_or_a_service_needs_it() {
        assert!(has_password(&stored("tty: true", "PW=hunter2", None)));
        for rest in [
            "  environment: [PW]",
            "  env_file: .env",
            "  command: login ${PW}",
            "web: {image: a, secrets: [pw]}",
            "tool: {image: a, profiles: [b], environment: [PW]}",
            "tool: {image: a, profiles: [b], env_file: ./.env}",
        ] {
            let files = stored(&format!("{CONFINED}\n  {rest}"), "PW=hunter2", None);
            assert_eq!(files.texts[Path::new(".env")], "PW=hunter2", "{rest}");
        }
    }

    #[test]
    fn a_folder_keeps_the_value_of_a_variable_that_was_left_out() {
        let (folder, mut stored) = (tempfile::tempdir().unwrap(), ProjectFiles::default());
        stored
            .texts
            .insert(".env".into(), format!("TAG=2\n{COMMENT}KEY\nOF_SHELL\n"));
        assert_eq!(
            put_back_secrets(&mut stored, folder.path()),
            Err("KEY".to_owned())
        );
        std::fs::write(folder.path().join(".env"), "TAG=1\nKEY='a b'\n").unwrap();
        put_back_secrets(&mut stored, folder.path()).unwrap();
        let expected = format!("TAG=2\n{COMMENT}KEY='a b'\nOF_SHELL\n");
        assert_eq!(stored.texts[Path::new(".env")], expected);
    }
}
