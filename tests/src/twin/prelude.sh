# shellcheck shell=sh
# The functions that the scripts of steps use. They get $C, $APP, $COMPOSE, $DELAY and $LAB.
c() { $C "$@"; }
plain() { DOCKER_HOST=$ENGINE $COMPOSE "$@"; }

# The container of a service. An interrupted `docker compose up` can leave it a temporary name.
container() {
    if [ "$C" = plain ]; then plain ps -aq "$1"; else echo "$APP-$1-1"; fi
}

# Presses Ctrl-C a moment after the start of a command.
interrupt() {
    if [ "$C" = plain ]; then
        set -- env "DOCKER_HOST=$ENGINE" "$COMPOSE" "$@"
    else
        set -- shoal compose "$@"
    fi
    timeout -s INT "$DELAY" "$@" || true
}

# Releases without `leave` have only `down`.
leave() {
    if [ "$C" = plain ]; then
        return
    elif shoal compose leave --help >/dev/null 2>&1; then
        shoal compose leave --yes
    else
        shoal compose down
    fi
}

leave_twice() {
    [ "$C" = plain ] || interrupt leave --yes
    leave
}

# Runs a command, and then starts the app with plain Compose, with the profile that the command has named.
as_advised() {
    said=$("$@" 2>&1) || { echo "$said" && exit 1; }
    echo "$said"
    case $said in
    *"--profile tools"*) plain --profile tools up -d ;;
    *) plain up -d ;;
    esac
}

elsewhere() { "$LAB" run 2 "$@"; }

copy_elsewhere() {
    elsewhere mkdir -p "/srv/copy/$APP"
    tar -c compose.yaml .env conf | elsewhere tar -x -C "/srv/copy/$APP"
}

other_machine() {
    [ "$(c ps --format '{{.Node}}' db)" = m2 ] && echo m3 || echo m2
}

until_copied() {
    timeout 200 sh -c "until shoal status | grep -q '^$APP .*2 of 2 copies'; do sleep 2; done"
}

# Repeats a command until it succeeds, for at most a minute.
soon() {
    for _ in $(seq 60); do
        "$@" && return
        sleep 1
    done
    return 1
}

fill_cache() { c exec -T db sh -c 'mkdir -p /data/cache; touch /data/cache/filled /data/filled'; }

backup() { RESTIC_PASSWORD=twin shoal backup "$@" --repo "/srv/backup-$APP"; }
mark() { c exec -T db touch /data/mark; }
is_unmarked() { c exec -T db test ! -e /data/mark; }

# These look at the standby of machine 2.
is_copied() { elsewhere sh -c "ls /var/lib/docker/shoal-standbys/*/${APP}_*/files/*/$1"; }
is_last_write_copied() {
    elsewhere sh -c "tail -n 1 /var/lib/docker/shoal-standbys/*/${APP}_*/files/*/ledger" | grep -q ^end
}

is_folder_current() {
    starts=$(c exec -T db cat /data/ledger | grep ^start) && [ "$(grep ^start data/ledger)" = "$starts" ]
}

until_restores_are_on() {
    while shoal service inspect --format '{{json .Spec}} {{json .UpdateStatus}}' "${APP}_db" | grep -Eq '"never"|"updating"'; do
        sleep 2
    done
}

# page FIELDS: sends an action to the page's server, as its buttons do.
page() {
    link=$(mktemp)
    shoal ui >"$link" 2>&1 &
    trap 'kill $!; rm "$link"' EXIT
    timeout 60 sh -c "until grep -q sign-in= $link; do sleep 0.2; done"
    site=$(grep -om1 'http://[^/]*' "$link")
    post() { curl -fsS --noproxy '*' -H "Shoal-Session: ${token:-}" --json "$2" "$site/$1"; }
    token=$(post sign-in "{\"Code\": \"$(sed -n 's/.*sign-in=//p' "$link")\"}" | cut -d '"' -f 4)
    revision=$(post "api/apps/$APP/files" null | grep -o '"Revision":"[^"]*' | cut -d '"' -f 4)
    said=$(post api/actions "$(echo "{\"IsPlan\": false, \"App\": \"$APP\", $1}" | sed "s/REVISION/$revision/")")
    echo "$said"
    echo "$said" | grep -q '"IsOk":true'
}
