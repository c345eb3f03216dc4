//! Folders that span several disks, lose one, or are exchanged.

use super::App;
use crate::Turn;

#[test]
fn an_app_gets_its_own_folder_with_all_its_disks_or_none_until_its_owner_accepts_another() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "usb",
        "services: {db: {IDLE, restart: always, volumes: ['./data:/data']}}",
    );
    let read = "c exec db cat '/data/my photos/cat'";
    app.sh("mkdir -p disk 'data/my photos'; mount -t tmpfs usb disk; mount --bind disk data/my*; echo one >disk/cat");
    app.sh("mkdir data/dvd; mount -t tmpfs -o ro dvd data/dvd");
    app.sh("c up -d --copies 1 --restore-after never");
    assert_eq!(
        app.sh("shoal snapshot get $(shoal snapshot create usb) 'db:/data/my photos/cat'"),
        "one"
    );

    app.sh("shoal volume move usb_db 1 m2");
    app.soon(read, "one");
    app.sh("c exec db sh -c 'echo two >\"/data/my photos/cat\"'; shoal volume move usb_db 1 m1");
    app.soon(read, "two");
    assert_eq!(app.sh("cat disk/cat"), "two");

    let refusal = |words: &str| {
        app.on(1, "timeout 20 shoal compose start");
        app.soon(
            &format!("shoal status 2>&1 | grep -o '{words}' | uniq"),
            words,
        );
        assert_eq!(app.sh("docker ps -qf name=usb"), "");
    };
    app.sh("c stop; umount -l data/my*");
    refusal("my photos is not mounted");
    app.sh("mount --bind disk data/my*");
    app.soon(read, "two");

    app.sh("mv data old");
    app.on(
        1,
        "shoal volume accept $(shoal volume ls -q | grep -m1 usb_)",
    )
    .refused(&["Stop the app first"]);
    app.sh("c stop; umount -l old/my* old/dvd; mkdir -p 'data/my photos'; mount --bind disk data/my*; mkdir data/dvd; mount -t tmpfs dvd data/dvd");
    refusal("another folder has replaced");
    app.sh("$(shoal status 2>&1 | grep -o 'shoal volume accept [^)]*' | head -n 1)");
    app.soon(read, "two");

    // The engine asks nobody before it starts a container.
    app.sh("docker stop usb-db-1; umount -l data/my*; docker start usb-db-1");
    app.soon("docker ps -qf name=usb", "");
    app.sh("mount --bind disk data/my*");
    app.soon(read, "two");
    app.sh("c down -v; umount -l data/* disk");
}
