//! Databases that commit the numbers from 1, and remember outside of the machines which were acknowledged.

use std::{
    io::{BufRead, BufReader, Write},
    os::unix::process::CommandExt,
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    thread::{self, JoinHandle},
};

use crate::shell::{sh, try_sh, until};

/// The commands find the mounted image at `data`, and keep their sockets in `run`.
pub(crate) struct Database {
    name: &'static str,
    create: &'static str,
    server: &'static str,
    client: &'static str,
    /// What each session begins with, and what the first one adds.
    prelude: &'static str,
    setup: &'static str,
    /// The database's own check. Its output ends in `ok`.
    check: &'static str,
    pub(crate) acknowledged: AtomicU64,
}

pub(crate) static DATABASES: [Database; 3] = [
    Database {
        name: "PostgreSQL",
        create: "install -do nobody data/pg; setpriv --reuid nobody $(ls /usr/lib/postgresql/*/bin/initdb | tail -n 1) -kN -U me --no-locale --wal-segsize 1 data/pg",
        server: "rm -f data/pg/postmaster.pid run/.s.PG*; exec setpriv --reuid nobody $(ls /usr/lib/postgresql/*/bin/postgres | tail -n 1) -D data/pg -k $PWD/run -h '' -B 256 -c recovery_init_sync_method=syncfs -c restart_after_crash=off",
        client: "$(ls /usr/lib/postgresql/*/bin/psql | tail -n 1) -XqAt -v ON_ERROR_STOP=1 -h $PWD/run postgres me",
        prelude: "",
        setup: "create extension amcheck;",
        check: "select bt_index_parent_check('ledger_pkey', true), 'ok' where not exists (select from verify_heapam('ledger'));",
        acknowledged: AtomicU64::new(0),
    },
    Database {
        name: "MariaDB",
        create: "mkdir -p data/maria/test",
        server: "rm -f run/maria; exec mariadbd --no-defaults --user=root --datadir=$PWD/data/maria --socket=$PWD/run/maria --skip-networking --skip-grant-tables --innodb-log-file-size=8M --innodb-buffer-pool-size=16M",
        client: "mariadb --no-defaults -BNn -S run/maria test",
        prelude: "",
        setup: "",
        check: "check table ledger extended;",
        acknowledged: AtomicU64::new(0),
    },
    Database {
        name: "SQLite",
        create: "true",
        server: "exec sleep infinity",
        client: "stdbuf -oL sqlite3 -bail data/sqlite",
        prelude: "pragma synchronous = full;",
        setup: "pragma journal_mode = wal;",
        check: "pragma integrity_check;",
        acknowledged: AtomicU64::new(0),
    },
];

/// A database with a client that commits all the time.
pub(crate) struct Ledger {
    server: Child,
    client: JoinHandle<()>,
}

impl Database {
    fn query(&self, sql: &str) -> Result<String, String> {
        try_sh(&format!("echo \"{sql}\" | {}", self.client))
    }

    /// Starts it, and checks that it has all acknowledged commits.
    pub(crate) fn start(&'static self) -> Ledger {
        let (name, acknowledged) = (self.name, self.acknowledged.load(SeqCst));
        if acknowledged == 0 {
            sh(&format!("{}; sync -f data/", self.create));
        }
        let mut server = Command::new("sh")
            .args(["-c", &format!("exec >run/{name}.log 2>&1; {}", self.server)])
            .process_group(0)
            .spawn()
            .unwrap();
        until(|| {
            assert!(
                server.try_wait().unwrap().is_none(),
                "DAMAGE: {name} does not start: {}",
                sh(&format!("tail -n 20 run/{name}.log"))
            );
            self.query("select 1;").is_ok()
        });
        if acknowledged == 0 {
            self.query(&format!(
                "{} create table ledger (n integer primary key, filler text);",
                self.setup
            ))
            .unwrap();
            sh("sync -f data/");
        }
        let said = self.query(&format!("select count(*) from ledger where n <= {acknowledged}; select count(*) from ledger; {}", self.check)).expect("DAMAGE");
        let [kept, all, check] = Vec::from_iter(said.lines())[..] else {
            panic!("DAMAGE: {name} says {said}")
        };
        assert_eq!(
            kept,
            acknowledged.to_string(),
            "DAMAGE: {name} has lost commits"
        );
        assert!(
            check.to_lowercase().ends_with("ok"),
            "DAMAGE: {name} says {check}"
        );
        let next = all.parse::<u64>().unwrap() + 1;
        Ledger {
            server,
            client: thread::spawn(move || self.commit_from(next)),
        }
    }

    fn commit_from(&self, first: u64) {
        let mut client = Command::new("sh")
            .args(["-c", self.client])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let (mut input, mut lines) = (
            client.stdin.take().unwrap(),
            BufReader::new(client.stdout.take().unwrap()).lines(),
        );
        for n in first.. {
            let sql = format!(
                "{}\ninsert into ledger values ({n}, '{n:0900}');\nselect {n};\n",
                self.prelude
            );
            if input.write_all(sql.as_bytes()).is_err()
                || lines.next().and_then(Result::ok) != Some(n.to_string())
            {
                break;
            }
            self.acknowledged.store(n, SeqCst);
        }
        drop(input);
        client.wait().unwrap();
    }
}

impl Ledger {
    pub(crate) fn is_committing(&self) -> bool {
        !self.client.is_finished()
    }

    /// Its image must have failed.
    pub(crate) fn kill(mut self) {
        // It may have ended by itself.
        let _ = try_sh(&format!(
            "pkill -9 -P {0} || true; kill -9 {0}",
            self.server.id()
        ));
        self.server.wait().unwrap();
        self.client.join().unwrap();
    }
}
