//! Files that are left out.

use shoal_standby::{Error, Pattern};

use crate::pair::Pair;

const SIGNATURE: &str = "Signature: 8a477f597d28d172789f06886806bc55";

fn pattern(folder: &str, names: &str, is_at_any_depth: bool) -> Pattern {
    Pattern {
        folder: folder.into(),
        names: names.split('/').map(str::to_owned).collect(),
        is_at_any_depth,
    }
}

#[test]
fn a_cache_leaves_the_standby_and_its_changes_cause_no_round() {
    let mut pair = Pair::new();
    pair.sh(&format!(
        "mkdir -p app/thumbs/a app/deep/thumbs tagged/a forged; chmod 750 app/thumbs
        touch db x.tmp app/deep/x.tmp app/thumbs/.x app/thumbs/a/x app/deep/thumbs/x tagged/x forged/x forged/CACHEDIR.TAG
        echo '{SIGNATURE}' >tagged/CACHEDIR.TAG"
    ));
    pair.round().unwrap();
    pair.exclusions.patterns = vec![
        pattern("app", "thumbs/*", false),
        pattern("app", "*.tmp", true),
    ];
    pair.exclusions.has_tagged_caches = true;
    pair.exclusions.spares_copies = true;
    pair.round().unwrap();
    pair.assert_has(&pair.home());

    pair.exclusions.spares_copies = false;
    pair.round().unwrap();
    pair.sh(r#"cd "$0"; test "$(find . -mindepth 1 | LC_ALL=C sort | xargs)" = "./app ./app/deep ./app/deep/thumbs ./app/deep/thumbs/x ./app/thumbs ./db ./forged ./forged/CACHEDIR.TAG ./forged/x ./tagged ./tagged/CACHEDIR.TAG ./x.tmp"
        test $(stat -c %a app/thumbs) = 750"#);
    assert!(pair.standby.check().unwrap().is_some());

    let fingerprint = pair.outcome.fingerprint;
    pair.sh("touch app/thumbs/new tagged/new; rm tagged/x");
    pair.round().unwrap();
    assert!(!pair.outcome.has_changes && fingerprint.is_some());
    assert_eq!(pair.outcome.fingerprint, fingerprint);

    pair.exclusions = Default::default();
    pair.round().unwrap();
    pair.assert_has(&pair.home());
}

#[test]
fn a_standby_keeps_its_files_if_all_would_be_left_out() {
    let mut pair = Pair::new();
    pair.sh("mkdir db; echo row >db/table");
    pair.round().unwrap();
    pair.exclusions.patterns = vec![pattern("", "t*", true)];
    assert!(matches!(pair.round(), Err(Error::AllLeftOut)));
    pair.assert_has(&pair.home());

    pair.exclusions.patterns.clear();
    pair.exclusions.has_tagged_caches = true;
    pair.sh(&format!("echo '{SIGNATURE}' >CACHEDIR.TAG"));
    assert!(matches!(pair.round(), Err(Error::AllLeftOut)));
    pair.sh(r#"grep -q row "$0/db/table""#);
}
