# The part of tests/package that installs Shoal from a signed release on a web server, and upgrades it with apt.

# sign_with NAME: signs the served folder with the key of this name, which is made at its first use.
sign_with() {
    local keys=$work/keys-$1
    if [[ ! -d $keys ]]; then
        mkdir -m 700 "$keys"
        gpg --homedir "$keys" --batch --quiet --passphrase '' --quick-generate-key "$1" ed25519 sign never
    fi
    RELEASE_URL=$url SIGNING_KEY=$(gpg --homedir "$keys" --armor --export-secret-keys) "$tests/../node/packaging/sign" "$served"
}

# not_installed WORDS: the installer of the first release must fail with these words, and leave nothing.
not_installed() {
    ! inside sh /first-install.sh >"$said" 2>&1 || fail "it was installed"
    tail -n 1 "$said" | grep -q "^install.sh: .*$1" || fail "the last line does not say: $1"
    same "" "$(inside find /usr/bin /etc/apt -name 'shoal*')" "files"
}

# no_upgrade FOLDER|URL WORDS: `shoal machine upgrade` must fail with these words.
no_upgrade() {
    ! inside shoal machine upgrade --detach "$1" >"$said" 2>&1 || fail "it was accepted"
    grep -q "$2" "$said" || fail "the output does not say: $2"
}

test_repository() {
    local served=$work/served url=http://127.0.0.1:8001 package
    mkdir "$served"
    package=$served/shoal_0.0.1-rc.1_$(dpkg --print-architecture).deb
    cp "$packages/older.deb" "${package/-rc/\~rc}"
    cp "$packages"/shoal_*.tar.gz "$served"
    sign_with first
    cp "$served/install.sh" "$root/first-install.sh"
    python3 -m http.server --bind 127.0.0.1 --directory "$served" 8001 >"$work/web.log" 2>&1 &
    local server=$!
    within 20 inside wget --quiet --output-document=/dev/null "$url/InRelease"
    # Debian's servers are out of reach.
    mv "$root/etc/apt/sources.list" "$work/"

    step "a package that is altered or cut off is not installed"
    printf altered | dd of="$package" bs=1 seek=100000 conv=notrunc status=none
    not_installed "has no intact package"
    truncate --size 100000 "$package"
    not_installed "has no intact package"
    cp "$packages/older.deb" "$package"
    ok

    step "a release with another signature is not installed, with or without apt"
    sign_with second
    not_installed "does not have the signature"
    inside mv /usr/bin/apt-get /usr/bin/apt-got
    not_installed "does not have the signature"
    sign_with first
    truncate --size 100000 "$served"/*.tar.gz
    not_installed "is damaged"
    inside mv /usr/bin/apt-got /usr/bin/apt-get
    ok

    step "one command installs a release, and apt brings the next"
    inside sh -c "wget -qO- $url/install.sh | sh" >"$said" 2>&1 || fail "it failed"
    same 0.0.1 "$(inside dpkg-query -W -f '${Version}' shoal)" "version"
    local node
    node=$(inside shoal info --format '{{.Swarm.NodeID}}')
    rm "$served"/shoal_*
    cp "$packages"/shoal_*.deb "$served"
    sign_with first
    inside sh -c 'apt-get update && apt-get --yes upgrade' >"$said" 2>&1 || fail "apt failed"
    same "$(dpkg-deb --field "$packages/newer.deb" Version)" "$(inside dpkg-query -W -f '${Version}' shoal)" "version"
    same "$node" "$(inside shoal info --format '{{.Swarm.NodeID}}')" "id of the node"
    ok

    step "machine upgrade refuses a release without the signature of the installed one"
    rm "$served"/shoal_*.deb
    cp "$packages/older.deb" "$package"
    sign_with second
    no_upgrade "$url" "does not have the signature"
    cp -r "$served" "$root/release"
    no_upgrade /release "does not have the signature"
    rm "$served/SHA256SUMS.sig"
    no_upgrade "$url" "without a signature must be in a folder"
    # These two get as far as the package.
    rm "$root/release/SHA256SUMS.sig" "$root"/release/*.deb
    no_upgrade /release "can't get ${package##*/}"
    sign_with first
    rm "$package"
    no_upgrade "$url" "can't get ${package##*/}"
    rm -r "$root/release"
    ok

    kill "$server"
    # The later tests download with wget.
    inside dpkg --purge shoal curl >"$said" 2>&1 || fail "dpkg failed"
    inside rm /first-install.sh /etc/apt/sources.list.d/shoal.sources /etc/apt/keyrings/shoal.gpg
    mv "$work/sources.list" "$root/etc/apt/"
    rm -r "$served"
}
