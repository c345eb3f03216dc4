//! The image registry of a lab, and the releases of the apps' images. All have one layer, and differ in their variables.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use crate::{Background, Lab, Said, curl, within};
use serde_json::{Value, json};

const TYPES: &str = "application/vnd.docker";
/// The repository that has the layer.
const BASE: &str = "base";
const MAKE_LAYER: &str = r#"set -e; mkdir root; cp -r "$0"/. root; mkdir root/bin root/data root/tmp; cp "$(command -v busybox)" root/bin
for one in sh sleep cat dd httpd wget killall test false printf mkdir touch; do ln -s busybox root/bin/$one; done
tar -C root -cf layer.tar .; gzip -k layer.tar"#;

/// A new version of an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    Good,
    /// It serves, fails its health check, and crashes after some seconds.
    Bad,
    /// Only the image for another processor is new.
    OtherPlatform,
}

pub(crate) struct Registry {
    address: String,
    folder: PathBuf,
    architecture: String,
    layer: Value,
    /// The digest of the layer without compression.
    layer_id: String,
    server: Background,
}

/// The versions of an app's image so far.
#[derive(Default)]
pub(crate) struct Releases {
    own: u32,
    other_platform: u32,
}

impl Registry {
    pub(crate) fn start(lab: &Lab) -> Self {
        let folder = lab.file("images", "").with_file_name("twin");
        fs::create_dir(&folder).expect("a folder in the lab");
        let server = Background::start(&mut lab.background(&["registry", &text(&folder)]));
        let mut make = Command::new("sh");
        let files = crate::binary::in_source_tree("tests/src/twin/image");
        make.args(["-c", MAKE_LAYER])
            .arg(files)
            .current_dir(&folder);
        Said::from(make.output().expect("a shell starts")).ok();
        let architecture = lab.engine(1, &["version", "--format", "{{.Server.Arch}}"]);
        let mut registry = Self {
            address: lab.registry(),
            layer_id: digest_of(&folder.join("layer.tar")),
            architecture: architecture.ok().to_owned(),
            layer: Value::Null,
            folder,
            server,
        };
        within(Duration::from_secs(60), "the registry", || {
            curl(&["-f", &registry.url("")]).checked().map(drop)
        });
        // Nothing else would read its log, and a full pipe would stop it.
        registry.server.line_with("GET");
        let layer = registry.folder.join("layer.tar.gz");
        registry.layer = registry.put_blob(BASE, "image.rootfs.diff.tar.gzip", &layer);
        registry
    }

    pub(crate) fn image_of(&self, app: &str) -> String {
        format!("{}/{app}:latest", self.address)
    }

    /// Gives the tag of an app's image a new version.
    pub(crate) fn publish(
        &self,
        app: &str,
        has_two_platforms: bool,
        releases: &mut Releases,
        release: Release,
    ) {
        match release {
            Release::OtherPlatform => releases.other_platform += 1,
            Release::Good | Release::Bad => releases.own += 1,
        }
        let digest = self.layer["digest"].as_str().unwrap_or_default();
        let mount = self.url(&format!("{app}/blobs/uploads/?mount={digest}&from={BASE}"));
        curl(&["-f", "-X", "POST", &mount]).ok();
        let is_bad = release == Release::Bad;
        let own = self.manifest(app, &self.architecture, releases.own, is_bad);
        let top = match has_two_platforms {
            false => own,
            true => {
                let other = self.manifest(app, "s390x", releases.other_platform, false);
                let entries = [(own, &*self.architecture), (other, "s390x")].map(|(one, kind)| {
                    let mut entry = self.put_manifest(app, None, &one);
                    entry["platform"] = json!({"architecture": kind, "os": "linux"});
                    entry
                });
                let kind = format!("{TYPES}.distribution.manifest.list.v2+json");
                json!({"schemaVersion": 2, "mediaType": kind, "manifests": entries})
            }
        };
        self.put_manifest(app, Some("latest"), &top);
    }

    fn manifest(&self, app: &str, architecture: &str, number: u32, is_bad: bool) -> Value {
        let mut variables = vec![format!("RELEASE={number}"), "PATH=/bin".to_owned()];
        variables.extend(is_bad.then(|| "BAD=5".to_owned()));
        let labels = json!({"org.opencontainers.image.version": format!("1.{number}"), "org.opencontainers.image.title": app});
        let config = json!({
            "architecture": architecture, "os": "linux",
            "config": {"Cmd": ["/start"], "Env": variables, "Labels": labels},
            "rootfs": {"type": "layers", "diff_ids": [self.layer_id]},
        });
        let config = self.put_blob(app, "container.image.v1+json", &self.store(app, &config));
        let kind = format!("{TYPES}.distribution.manifest.v2+json");
        json!({"schemaVersion": 2, "mediaType": kind, "config": config, "layers": [self.layer]})
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}/v2/{path}", self.address)
    }

    fn store(&self, app: &str, value: &Value) -> PathBuf {
        let file = self.folder.join(format!("{app}.json"));
        fs::write(&file, value.to_string()).expect("a file in the lab");
        file
    }

    /// Returns the blob's descriptor.
    fn put_blob(&self, repository: &str, kind: &str, file: &Path) -> Value {
        let uploads = self.url(&format!("{repository}/blobs/uploads/"));
        let place = curl(&["-f", "-X", "POST", "-w", "%header{location}", &uploads]);
        let digest = digest_of(file);
        let place = format!("{}&digest={digest}", place.ok());
        put(&place, "application/octet-stream", file);
        descriptor(&format!("{TYPES}.{kind}"), &digest, file)
    }

    /// Returns the manifest's descriptor.
    fn put_manifest(&self, app: &str, tag: Option<&str>, manifest: &Value) -> Value {
        let (file, kind) = (self.store(app, manifest), &manifest["mediaType"]);
        let (digest, kind) = (digest_of(&file), kind.as_str().unwrap_or_default());
        let name = tag.unwrap_or(&digest);
        put(&self.url(&format!("{app}/manifests/{name}")), kind, &file);
        descriptor(kind, &digest, &file)
    }
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

fn put(url: &str, kind: &str, file: &Path) {
    let (header, body) = (format!("Content-Type: {kind}"), format!("@{}", text(file)));
    curl(&[
        "-f",
        "-X",
        "PUT",
        "-H",
        &header,
        "--data-binary",
        &body,
        url,
    ])
    .ok();
}

fn descriptor(kind: &str, digest: &str, file: &Path) -> Value {
    let size = fs::metadata(file).expect("the file was just written").len();
    json!({"mediaType": kind, "digest": digest, "size": size})
}

fn digest_of(file: &Path) -> String {
    let sum = Command::new("sha256sum").arg(file).output();
    format!(
        "sha256:{:.64}",
        Said::from(sum.expect("sha256sum starts")).ok()
    )
}
