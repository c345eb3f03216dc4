//! Shoal's packages for other machines: files in a folder of this machine, or a URL from which the other machines
//! download them.

use std::{
    convert::Infallible,
    fs,
    path::{Path, PathBuf},
    str::FromStr,
};

use shoal_client::error::CliError;

use super::remote::Remote;

const INSTALLER: &str = "install.sh";
pub(super) const SUMS: &str = "SHA256SUMS";

/// Where to find the packages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A folder of this machine.
    Folder(PathBuf),
    /// A URL that starts with `http://` or `https://`.
    Url(String),
}

impl FromStr for Source {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        let is_url = text.starts_with("https://") || text.starts_with("http://");
        Ok(match is_url {
            true => Self::Url(text.trim_end_matches('/').to_owned()),
            false => Self::Folder(text.into()),
        })
    }
}

/// The packages for one machine.
pub(super) enum Packages {
    Files(Vec<PathBuf>),
    Url(String),
}

impl Packages {
    /// Finds the installer and the packages for this architecture. A URL is not checked.
    ///
    /// # Errors
    /// If the folder can't be read, or if the installer or a package is missing.
    pub(super) fn find(source: &Source, architecture: &str) -> Result<Self, CliError> {
        let folder = match source {
            Source::Url(url) => return Ok(Self::Url(url.clone())),
            Source::Folder(folder) => folder,
        };
        let missing = |what: &str| {
            CliError::failed(format!(
                "{} has no {what}: set --packages to the folder or URL of Shoal's packages",
                folder.display()
            ))
        };
        let entries =
            fs::read_dir(folder).map_err(|error| missing(&format!("packages ({error})")))?;
        let all: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        let name = |path: &Path| {
            path.file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned()
        };
        let is_package =
            |path: &PathBuf| name(path).starts_with("shoal") && name(path).contains(architecture);
        if !all.iter().any(is_package) {
            return Err(missing(&format!("package for {architecture}")));
        }
        if !all.iter().any(|path| name(path) == INSTALLER) {
            return Err(missing(INSTALLER));
        }
        let is_needed =
            |path: &PathBuf| is_package(path) || [INSTALLER, SUMS].contains(&name(path).as_str());
        Ok(Self::Files(all.into_iter().filter(is_needed).collect()))
    }

    /// Copies the files to the other machine, or lets it download them, and installs Shoal there.
    pub(super) async fn install_on(&self, remote: &Remote) -> Result<(), CliError> {
        let files = match self {
            Self::Url(url) => {
                let url = shlex::try_quote(url)
                    .map_err(|_| CliError::usage("the URL contains a zero byte"))?;
                let fetch = format!(
                    "if command -v curl >/dev/null; then curl -fsSL {url}/{INSTALLER}; else wget -nv -O- {url}/{INSTALLER}; fi"
                );
                let script =
                    format!("set -e; script=$({fetch}); printf %s \"$script\" | sh -s -- {url}");
                return install(remote, &script).await;
            }
            Self::Files(files) => files,
        };
        let folder = remote.run("mktemp -d", None).await?;
        for file in files {
            let unreadable =
                |error| CliError::failed(format!("can't read {}: {error}", file.display()));
            let bytes = fs::read(file).map_err(unreadable)?;
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            let name = shlex::try_quote(&name)
                .map_err(|_| CliError::usage("the name of a package contains a zero byte"))?;
            remote
                .run(&format!("cat >{folder}/{name}"), Some(&bytes))
                .await?;
        }
        let installed = install(remote, &format!("sh {folder}/{INSTALLER} {folder}")).await;
        let removed = remote.run(&format!("rm -r {folder}"), None).await;
        installed.and(removed.map(|_| ()))
    }
}

async fn install(remote: &Remote, script: &str) -> Result<(), CliError> {
    // An empty installer succeeds.
    let script = format!(
        "{script} && {{ command -v shoal >/dev/null || {{ echo {INSTALLER} has installed nothing >&2; false; }}; }}"
    );
    let quoted =
        shlex::try_quote(&script).map_err(|_| CliError::usage("a name contains a zero byte"))?;
    match remote.as_root(&format!("sh -c {quoted}"), None).await {
        Ok(_) => Ok(()),
        Err(_) => Err(CliError::failed(format!(
            "{}: the installation has failed: see the lines above",
            remote.machine
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCRIPT: &str = include_str!("../../../packaging/install.sh");

    #[test]
    fn an_installer_that_is_cut_off_is_a_syntax_error() {
        let is_valid = |script: &str| {
            let mut shell = std::process::Command::new("sh");
            let checked = shell.args(["-n", "-c", script]).output();
            checked.unwrap().status.success()
        };
        assert!(is_valid(SCRIPT));
        for (end, _) in SCRIPT.trim_end().match_indices('\n').skip(1) {
            assert!(!is_valid(&SCRIPT[..end]), "{end}");
        }
    }

    #[test]
    fn a_machine_gets_the_packages_of_its_own_architecture() {
        let folder = tempfile::tempdir().unwrap();
        let source: Source = folder.path().to_str().unwrap().parse().unwrap();
        let find = |architecture| match Packages::find(&source, architecture) {
            Ok(Packages::Files(files)) => {
                let names = files.iter().filter_map(|file| file.file_name()?.to_str());
                let mut names: Vec<_> = names.map(str::to_owned).collect();
                names.sort();
                Ok(names.join(" "))
            }
            Ok(Packages::Url(url)) => Ok(url),
            Err(error) => Err(error.to_string()),
        };
        assert!(find("arm64").unwrap_err().contains("no package for arm64"));
        fs::write(folder.path().join("shoal_0.1.0_arm64.deb"), "").unwrap();
        assert!(find("arm64").unwrap_err().contains("no install.sh"));
        for name in [INSTALLER, SUMS, "shoal_0.1.0_amd64.deb", "notes.txt"] {
            fs::write(folder.path().join(name), "").unwrap();
        }
        assert_eq!(
            find("arm64").unwrap(),
            "SHA256SUMS install.sh shoal_0.1.0_arm64.deb"
        );
        assert!(find("riscv64").is_err());
    }

    /// Lets `install.sh` choose a package from a folder with these packages and this list of checksums. Returns the
    /// chosen package or the installer's error.
    fn chosen(packages: &[&str], list: &str) -> Result<String, String> {
        let folder = tempfile::tempdir().unwrap();
        for package in packages {
            fs::write(folder.path().join(package), "").unwrap();
        }
        fs::write(folder.path().join(SUMS), list).unwrap();
        let call = "\nfrom=$1 folder=$1 architecture=amd64\nnewest deb";
        let script = SCRIPT.replace("\nmain \"$@\"", call);
        let mut shell = std::process::Command::new("sh");
        let output = shell.args(["-c", &script, "sh"]).arg(folder.path());
        let output = output.output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap().trim().to_owned();
        match output.status.success() {
            true => Ok(text(output.stdout)),
            false => Err(text(output.stderr)),
        }
    }

    #[test]
    fn no_older_package_is_installed_if_the_list_of_checksums_is_cut_off() {
        let (old, new) = ("shoal_0.9.0_amd64.deb", "shoal_0.10.0_amd64.deb");
        let whole = format!("00ff  {old}\n11ee  {new}\n22dd  shoal_0.10.0_arm64.deb\n");
        assert_eq!(chosen(&[old, new], &whole).unwrap(), new);
        assert_eq!(chosen(&[new], &whole).unwrap(), new);
        for length in 1..whole.find("22dd").unwrap() {
            let wrong = chosen(&[old, new], &whole[..length]).unwrap_err();
            assert!(wrong.contains("again"), "{length}: {wrong}");
        }
        // The package of an earlier release may still be in the folder.
        let alone = format!("11ee  {new}\n");
        assert_eq!(chosen(&[old, new], &alone).unwrap(), new);
    }
}
