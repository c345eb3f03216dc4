#!/bin/sh
{ # With these braces, a download that is cut off is a syntax error.

# Installs Shoal on this machine, or brings it up to date:
#
#   sh install.sh [FOLDER|URL]
#
# FOLDER or URL contains the packages and SHA256SUMS. The default is the folder of this file if that has them, or else the
# address of the release. Systems with apt get the Debian package, and others the same files from the tarball. You can run
# this again at any time.
set -eu

# A release fills these in. What comes from a URL must then have its signature, and apt gets later versions from there.
release_url=
release_key=

die() {
    printf 'install.sh: %s\n' "$*" >&2
    exit 1
}

has() {
    command -v "$1" > /dev/null 2>&1
}

# Prints the name of the processor that packages use. A 64-bit kernel may run a 32-bit system.
architecture() {
    if has dpkg; then
        found=$(dpkg --print-architecture)
    else
        found=$(uname -m)-$(getconf LONG_BIT 2> /dev/null || echo 64)
    fi
    case $found-$(uname -m) in
        armhf-armv6l | armv6l-*) die "this processor (ARMv6) is too old: Shoal needs ARMv7 or later" ;;
        amd64-* | x86_64-64-*) echo amd64 ;;
        arm64-* | aarch64-64-*) echo arm64 ;;
        armhf-* | armv7l-* | armv8l-* | aarch64-32-*) echo armhf ;;
        *) die "there is no package for this processor (${found%-64}): build Shoal from its source" ;;
    esac
}

# Copies a file from the given folder or URL into the temporary folder.
fetch() {
    case $from in
        *://*)
            if has curl; then
                curl --fail --silent --show-error --location --output "$folder/$1" "$from/$1"
            elif has wget; then
                wget --quiet --output-document="$folder/$1" "$from/$1"
            else
                die "there is neither curl nor wget here to fetch $from/$1: install one of them"
            fi
            ;;
        *) cp "$from/$1" "$folder/$1" ;;
    esac || die "can't get $1 from $from: see the line above"
}

# Finds the newest package of a kind for this processor in the list of checksums. Refuses an incomplete list, because an
# old package could look like the newest there.
newest() {
    again="copy SHA256SUMS and the packages again"
    [ -z "$(tail -c 1 "$folder/SHA256SUMS")" ] || die "SHA256SUMS in $from is cut off: $again"
    listed=$(sed -n "s/^[0-9a-f]*  \(shoal_[^ /]*_$architecture\.$1\)\$/\1/p" "$folder/SHA256SUMS" | sort -V | tail -n 1)
    for file in "$from"/shoal_*_"$architecture.$1"; do
        [ -e "$file" ] || continue
        newer=$(printf '%s\n' "$listed" "${file##*/}" | sort -V | tail -n 1)
        [ "$newer" = "$listed" ] || die "SHA256SUMS in $from does not list ${file##*/}: $again"
    done
    echo "$listed"
}

# Gets the package of a kind that SHA256SUMS lists.
from_list() {
    fetch SHA256SUMS
    if [ -n "$is_signed" ]; then
        has gpgv || die "there is no gpgv here to check the signature: install gnupg"
        fetch SHA256SUMS.sig
        gpgv --quiet --keyring "$folder/shoal.gpg" "$folder/SHA256SUMS.sig" "$folder/SHA256SUMS" 2> /dev/null ||
            die "SHA256SUMS in $from does not have the signature of Shoal's releases: nothing was installed"
    fi
    package=$(newest "$1")
    [ -n "$package" ] || die "$from has no package for $architecture"
    fetch "$package"
    (cd "$folder" && grep "  $package\$" SHA256SUMS | sha256sum -c > /dev/null 2>&1) ||
        die "$package is damaged: its checksum is not the one in SHA256SUMS; get it again"
}

# Prints the repository as a source for apt, with the key in this file.
source_with() {
    printf 'Types: deb\nURIs: %s/\nSuites: /\nSigned-By: %s\n' "$from" "$1"
}

# Lets apt get and check the package. The machine's own sources stay as they are until Shoal is installed.
from_repository() {
    mkdir -p "$folder/sources" "$folder/lists/partial" "$folder/download"
    source_with "$folder/shoal.gpg" > "$folder/sources/shoal.sources"
    set -- -qq -o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$folder/sources" -o Dir::State::Status=/dev/null \
        -o "Dir::State::Lists=$folder/lists" -o "Dir::Cache=$folder" -o APT::Update::Error-Mode=any
    apt-get "$@" update ||
        die "$from can't be reached, or does not have the signature of Shoal's releases: nothing was installed"
    chown _apt "$folder/download"
    (cd "$folder/download" && apt-get "$@" download shoal) ||
        die "$from has no intact package for $architecture, or $folder is full: nothing was installed"
    package=$(cd "$folder" && echo download/*.deb)
    # A new machine has no lists yet, and would miss the recommended packages.
    apt-get -qq update || true
}

add_repository() {
    mkdir -p /etc/apt/keyrings
    cp "$folder/shoal.gpg" /etc/apt/keyrings/shoal.gpg
    source_with /etc/apt/keyrings/shoal.gpg > /etc/apt/sources.list.d/shoal.sources
}

needs_space() {
    package_kib=$(du -k "$folder/$package" | cut -f 1)
    free_kib=$(df -Pk /usr | awk 'NR == 2 { print $4 }')
    # The unpacked files need room beside those of the installed version.
    if [ "$free_kib" -lt $((package_kib * 5)) ]; then
        die "the disk is full: /usr has $((free_kib / 1024)) MiB left, and Shoal needs $((package_kib * 5 / 1024 + 1))"
    fi
}

with_apt() {
    export DEBIAN_FRONTEND=noninteractive
    set -- --yes --option Dpkg::Options::=--force-confold "$folder/$package"
    # Without a network, the recommended packages can't be installed. Shoal runs without them.
    apt-get install "$@" || apt-get install --no-install-recommends "$@" ||
        die "apt could not install $package: see its messages above"
}

with_tar() {
    tar -xzf "$folder/$package" -C "$folder"
    tree=$(echo "$folder"/shoal-*)
    "$tree/usr/bin/shoal" --version > /dev/null ||
        die "the program does not run here: it needs the C library glibc 2.36 or later"
    getent group shoal > /dev/null || groupadd --system shoal
    [ ! -e /etc/default/shoal ] || rm "$tree/etc/default/shoal"
    # Each file is replaced in one step: the agent runs meanwhile, and the power may fail.
    (cd "$tree" && find . -type f) | while IFS= read -r file; do
        mkdir -p "/${file%/*}"
        cp -p "$tree/$file" "/$file.new"
        mv -f "/$file.new" "/$file"
    done
    systemctl daemon-reload
    systemctl enable --quiet shoal.service
    systemctl restart shoal.service || die "the agent did not start: see \`journalctl -u shoal\`"
}

main() {
    case ${1:-} in -*) die "usage: sh install.sh [FOLDER|URL]" ;; esac
    [ "$(uname -s)" = Linux ] || die "Shoal runs only on Linux, and this is $(uname -s)"
    [ "$(id -u)" = 0 ] || die "only root can install programs: run it with sudo"
    [ -d /run/systemd/system ] ||
        die "systemd does not run here: take the program out of the tarball, and start \`shoal agent\` your own way"
    from=$(dirname "$0")
    [ -f "$0" ] && [ -f "$from/SHA256SUMS" ] || from=${release_url:-$from}
    from=${1:-$from}
    umask 022
    architecture=$(architecture)
    folder=$(mktemp -d) || die "can't make a temporary folder: is the disk full?"
    trap 'rm -rf "$folder"' EXIT
    trap 'die "interrupted: run this again to finish"' HUP INT TERM
    # apt reads packages as another user.
    chmod 755 "$folder"
    is_signed=
    case $from in *://*) is_signed=${release_key:+yes} ;; esac
    [ -z "$is_signed" ] || echo "$release_key" | base64 -d > "$folder/shoal.gpg" || die "can't write in $folder: is the disk full?"
    if ! has apt-get; then
        from_list tar.gz
    elif [ -n "$is_signed" ]; then
        from_repository
    else
        from_list deb
    fi
    needs_space
    if has apt-get; then with_apt; else with_tar; fi
    if has apt-get && [ -n "$is_signed" ]; then add_repository; fi
    systemctl is-active --quiet shoal.service ||
        die "Shoal is installed, but its agent does not run: see \`systemctl status shoal\`"
    has docker || has podman || echo "Containers need Docker, which this machine lacks. On Debian: apt install docker.io"
    echo "Shoal runs on this machine. Look at it with \`shoal node ls\`; join others with \`shoal join TOKEN\`."
}

main "$@"
}
