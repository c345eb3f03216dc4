//! After any change, a shadow has what its volume has.

use std::{path::Path, process::Command, time::Duration};

use super::Shadow;

const FILL: &str = "mkdir -p a/b/c d/b/c; echo 1 >a/b/c/f; echo 2 >d/b/c/f; touch -r a/b/c/f d/b/c/f; echo 3 >top; \
                    echo 4 >a/linked; ln a/linked twin; ln -s b a/link";
const CHANGES: [&str; 17] = [
    "true",
    "echo 5 >top",
    "echo 5 >a/b/c/f; touch -r d/b/c/f a/b/c/f",
    "rm a/b/c/f",
    "rm -r d",
    "mv a/b x; mv d/b a/b; mv x d/b",
    "mv d/b/c/f a/b/c/f",
    "mv a d/moved",
    "rm -r d/b; ln -s ../a/b d/b",
    "rm a/link; mkdir -p a/link/c; echo 5 >a/link/c/f",
    "rm -r d/b top; echo 5 >d/b; mkdir -p top/empty",
    "rm twin; echo 5 >twin",
    "ln top d/b/new",
    "chown -h 7 a/link; chmod 700 d/b",
    "chmod 711 .",
    r#"mkfifo d/pipe; echo 5 >"d/$(printf '#new\n\351')""#,
    "truncate -s 0 top; truncate -s 1M top",
];

fn sh(folder: &Path, script: &str) -> String {
    let output = Command::new("sh")
        .args(["-ec", script])
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn can_shadow() -> bool {
    Command::new("unshare")
        .args(["--mount", "rsync", "--version"])
        .output()
        .is_ok_and(|ran| ran.status.success())
}

#[tokio::test]
async fn a_shadow_gets_each_kind_of_change() {
    if !can_shadow() {
        return println!("skipped: shadows need root and rsync");
    }
    let folders = CHANGES.map(|_| [(); 2].map(|()| tempfile::tempdir().unwrap()));
    for [source, _] in &folders {
        sh(source.path(), FILL);
    }
    // Until then, all files count as changed.
    tokio::time::sleep(Duration::from_millis(3_100)).await;
    for (change, [source, copy]) in CHANGES.iter().zip(&folders) {
        let mut shadow = Shadow::new(source.path().into(), copy.path().into());
        shadow.catch_up().await.unwrap();
        sh(source.path(), change);
        let digest = shadow
            .finish()
            .await
            .unwrap_or_else(|error| panic!("{change}: {error}"));
        let describe = r"find . -printf '%p %M %U %n %T@ %l\n' -type f -exec md5sum {} + | sort";
        assert_eq!(
            sh(copy.path(), describe),
            sh(source.path(), describe),
            "{change}"
        );
        shadow.verify(digest.clone()).await.unwrap();
        sh(copy.path(), "rm twin");
        shadow.verify(digest).await.unwrap_err();
    }
}

#[tokio::test]
async fn a_write_of_another_program_during_the_pause_excuses_only_its_folder() {
    if !can_shadow() {
        return println!("skipped: shadows need root and rsync");
    }
    for change in [
        "echo 5 >>a/b/c/f",
        "rm a/b/c/f",
        "rm top",
        "mkdir new; echo 5 >new/f",
    ] {
        let [source, copy] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        sh(source.path(), FILL);
        let mut shadow = Shadow::new(source.path().into(), copy.path().into());
        shadow.catch_up().await.unwrap();
        // The change comes after the first walk, and before the last copy.
        let mut expected = shadow.finish().await.unwrap();
        sh(source.path(), change);
        expected.pause.end = shadow.finish().await.unwrap().pause.end;
        shadow.verify(expected.clone()).await.expect(change);
        sh(copy.path(), "chmod 700 d/b/c/f");
        shadow.verify(expected).await.expect_err(change);
    }
}
