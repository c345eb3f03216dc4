//! Types the same lines with Docker Compose and with Shoal, and compares their output and status. Shoal's tasks run on
//! another machine.

use shoal_tests::docker_compose;

use super::App;
use crate::Turn;

const FILE: &str = r#"x-common: &common {image: 'shoal-lab:1', deploy: {placement: {constraints: [node.hostname==m2]}}}
services:
  db:
    <<: *common
    container_name: same_postgres
    command: [sh, -c, "trap 'echo hup >/rows/signal' HUP; trap exit TERM; httpd -h /rows; echo ready; while :; do sleep 0.1; done"]
    healthcheck: {test: "true", interval: 1s}
    restart: always
    volumes: ['rows:/rows', /cache]
    ports: ['18080:80']
  web:
    <<: *common
    command: httpd -f
    stop_signal: SIGKILL
    depends_on: [db]
    environment: {WORD: '${WORD:-one}'}
    volumes: ['./conf:/conf:ro']
  check: {<<: *common, profiles: [tools], command: "sh -c 'sleep 3; exit 5'"}
  local: {IDLE, profiles: [here]}
  stubborn: {<<: *common, profiles: [slow], healthcheck: {disable: false}, command: sleep 999, stop_grace_period: 10m}
volumes: {rows: }
"#;

/// A line that begins with `!` must fail.
const LINES: &str = r#"rm -rf conf out; mkdir conf; echo old >conf/a; echo dump >dump
c config --services | sort; c config --networks; c config --volumes; c config --services db
c --profile slow config | $REAL -f - config -q; c config --format json | $REAL -f - config -q
c create db >&2; c ps --services; c cp dump db:/rows/; c cp db:/rows/dump out; cat out
! echo input | c run --rm -T -e A=b -w /etc -u 7 web sh -c 'cat; echo $A $WORD $PWD $(id -u); exit 7'
c ps --services; c run --rm -T db cat /rows/dump
head -c 3000000 /dev/urandom >big; c run --rm -T --no-deps --entrypoint cat web <big | cmp - big
c run --rm -T --no-deps -v $PWD/dump:/mine:ro --entrypoint '' --name single local cat /mine
echo 'exit 3' | script -qec "$C run --rm --no-deps web sh -c 'test -t 0 && sh'" /dev/null >&2 || echo $?
! c run --rm -T nothing
c --ansi never --progress quiet up --wait >&2; c ps --services --status running | sort; c ls -q --filter name=same
c ps --format '{{.Names}} {{.Service}} {{.State}} {{.Health}}' | sort; c port db 80; c volumes -q; c images -q | wc -l
docker exec same_postgres cat /rows/dump; docker logs same_postgres; docker cp same-web-1:/conf/a - | tar -xO
docker inspect -f '{{.Name}} {{index .Config.Labels "com.docker.compose.service"}}' same-web-1
docker run --rm --volumes-from same_postgres:ro shoal-lab:1 cat /rows/dump
docker run --rm -v same_rows:/data shoal-lab:1 cat /data/dump
docker run --rm --network same_default shoal-lab:1 busybox timeout 60 sh -c 'until busybox nc same_postgres 80 -e busybox true; do sleep 1; done'
c top web | grep -c 'httpd -f'; c stats --no-stream --format '{{.Name}}' db
echo new >conf/a; echo more >conf/b; c exec -T web cat /conf/a /conf/b
c exec -T db busybox ln -s /etc /rows/link; rm out; c cp db:/rows out; readlink out/link
c pause web; c ps --services --status paused; c unpause web; c ps --services --status paused | xargs
c kill -s HUP db; c exec -T db sh -c 'sleep 1; cat /rows/signal'
WORD=two c up -d --no-recreate >&2; c exec -T web sh -c 'echo $WORD'
c up -d --scale web=2 >&2; c ps -q web | wc -l; docker exec same-web-2 cat /conf/a; c scale web=1 >&2; c ps -q web | wc -l
! c scale db=2
c exec -T db busybox touch /cache/old; c restart -t 1 db >&2; c exec -T db ls /cache; c up -d -V db >&2; c exec -T db ls /cache /rows
docker stop -t 30 same_postgres; sleep 2; c ps --services; docker start same_postgres; c ps --services | sort
$C events --json web >seen 2>&1 & sleep 2; c kill web >&2; timeout 60 sh -c 'until grep -q action.:.die seen; do sleep 1; done'; kill $!; c ps --services
c rm -f >&2; c ps -a --services
! c up --exit-code-from check check >&2
! c up -d check >&2; c wait check >&2
c up -d stubborn >&2; timeout 60 $C stop -t 1 stubborn >&2; c ps --services
c --profile '*' down -v -t 0 >&2; c ls -aq --filter name=same; docker volume ls -q | grep -c ^same_ || true"#;

#[test]
fn the_instructions_of_apps_have_the_same_results_as_with_docker_compose() {
    let Some(real) = docker_compose() else { return };
    let Some(turn) = Turn::take() else { return };
    let app = App::new(turn.lab(), "same", FILE);
    let type_line = |program: &str, socket: &str, line: &str| {
        let script = line.trim_start_matches('!');
        app.on(1, &format!("REAL={real:?} C={program} DOCKER_HOST={socket}; c() {{ $C \"$@\"; }}; exec </dev/null; {script}"))
    };
    let expected = Vec::from_iter(
        LINES
            .lines()
            .map(|line| type_line("$REAL", "$ENGINE", line)),
    );
    let mut differences = Vec::new();
    for (line, theirs) in LINES.lines().zip(expected) {
        let ours = type_line("'shoal compose'", "unix:///run/shoal/shoal.sock", line);
        if (ours.status, ours.out.trim()) != (theirs.status, theirs.out.trim())
            || (theirs.status != 0) != line.starts_with('!')
        {
            differences.push(format!("{line}\nCompose: {theirs:?}\nShoal: {ours:?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}
