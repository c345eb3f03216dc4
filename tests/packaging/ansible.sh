# shellcheck shell=bash disable=SC2154 # sourced by tests/package, which defines the variables and functions
#
# Tests the Ansible role: Ansible makes a cluster of two machines. Then `shoal machine add` installs Shoal again on one of
# them. The machines share a network namespace, so the settings give each machine a port of its own.

playbook() {
    ansible-playbook --inventory "$work/inventory" "$tests/../node/packaging/ansible/site.yml" \
        --extra-vars "shoal_packages=$packages" "$@" >"$said" 2>&1
}

# The numbers of changes and failures that Ansible reported for each machine.
changes() { sed -n 's/^\(pi-[0-9]\).*changed=\([0-9]*\).*unreachable=\(.\).*failed=\(.\).*/\1 \2 \3\4/p' "$said" | paste -sd ','; }

are_two() { [[ $(inside shoal node ls --format '{{.Hostname}} {{.Status}}' | paste -sd ' ') == "pi-1 Ready pi-2 Ready" ]]; }

test_ansible() {
    local number first=$machine
    inside dpkg --purge shoal >"$said" 2>&1 || fail "dpkg failed"
    cp -a "$work/pi-1" "$work/pi-2"
    for number in 1 2; do
        [[ $number == 1 ]] || boot "$work/pi-$number"
        echo "pi-$number ansible_host=$machine ansible_ssh_executable=$tests/packaging/ssh" \
            "ansible_ssh_transfer_method=piped ansible_become=false" \
            "shoal_settings='{\"SHOAL_LISTEN\": \"127.0.0.1:790$number\"}'"
    done >"$work/inventory"

    step "Ansible's check of bare machines changes nothing"
    playbook --check || fail "Ansible failed"
    [[ ! -e $root/usr/bin/shoal ]] || fail "it was installed"
    ok

    step "Ansible makes a cluster of two machines, and shows no token"
    playbook -v || fail "Ansible failed"
    within 10 are_two
    ! grep -q 'SHOAL-2-' "$said" || fail "a token is in the output"
    ok

    step "Ansible's second run and its check change nothing"
    playbook || fail "Ansible failed"
    same "pi-1 0 00,pi-2 0 00" "$(changes)" "changes"
    playbook --check || fail "Ansible failed"
    same "pi-1 0 00,pi-2 0 00" "$(changes)" "changes of a check"
    ok

    python3 -m http.server --bind 127.0.0.1 --directory "$packages" 8001 >"$work/web.log" 2>&1 &
    local server=$! url=http://127.0.0.1:8001 from
    within 20 inside wget --quiet --output-document=/dev/null "$url/SHA256SUMS"
    for from in "$packages" "$url"; do
        ((number += 1))
        step "shoal machine add installs Shoal from $from over SSH, keeps the settings, and joins the machine"
        inside dpkg --purge shoal >"$said" 2>&1 || fail "dpkg failed"
        printf 'SHOAL_NAME=pi-%s\nSHOAL_LISTEN=127.0.0.1:790%s\n' "$number" "$number" >"$work/pi-2/etc/default/shoal"
        PATH=$tests/packaging:$PATH SHOAL_HOST=unix:/proc/$first/root/run/shoal/shoal.sock \
            "$work/shoal" machine add --packages "$from" "$machine" >"$said" 2>&1 || fail "the command failed"
        same "$machine: joined the cluster as pi-$number" "$(tail -n 1 "$said")" "last line of the output"
        ok
    done
    kill "$server"
}
