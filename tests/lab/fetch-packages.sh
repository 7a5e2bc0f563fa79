#!/usr/bin/env bash
# Unpacks Debian packages of another release into a folder of their own: kernels, compilers, engines and
# clients that swarmnet is tried with. Nothing is installed on this machine, and root is not needed.
# usage: tests/lab/fetch-packages.sh [--with-dependencies] SUITE[,SUITE…] FOLDER PACKAGE…
#        SUITE as in Debian's archive: bookworm, trixie, sid. Of several, the first one in reach is taken.
#        PACKAGE as for apt, so `docker.io=28.5.2+*` refuses any other version; `clang-NEWEST` has the highest number
#        ARCH=arm64: packages for another processor; DEBIAN_MIRROR=URL; DEBIAN_KEYRING=FILE
# Does nothing if FOLDER holds these packages already. FOLDER/.versions lists them.
set -euo pipefail

with_dependencies=
if [ "$1" = --with-dependencies ]; then with_dependencies=yes; shift; fi
suites=$1 folder=$(realpath -m "$2")
shift 2
arch=${ARCH:-$(dpkg --print-architecture)}
wanted="$suites $arch $* $with_dependencies"
mkdir -p "$(dirname "$folder")"
is_there() { [ "$(cat "$folder/.packages" 2>/dev/null)" = "$wanted" ] && [ -e "$folder/.versions" ]; }
! is_there || exit 0
exec 8>"$folder.fetching"
flock 8
! is_there || exit 0

# shellcheck disable=SC2016 # fields of apt
own_mirror=$(apt-get indextargets --format '$(REPO_URI) $(ORIGIN) $(COMPONENT)' |
    awk '$2 == "Debian" && $3 == "main" && $1 !~ /security/ && !found++ { print $1 }')
# Debian moves a release to the second address when its support ends.
mirrors=${DEBIAN_MIRROR:-${own_mirror:-http://deb.debian.org/debian/} http://archive.debian.org/debian/}

# apt with a state of its own: as on a machine without a single package.
state=$folder.apt
trap 'rm -rf "$state" "$folder.new"' EXIT
rm -rf "$state" "$folder.new"
mkdir -p "$folder.new" "$state"/{lists,cache}/partial
touch "$state/status"
cat "${DEBIAN_KEYRING:-/usr/share/keyrings/debian-archive-keyring.gpg}" >"$state/keys.gpg"
options=(-qq -o APT::Architecture="$arch" -o APT::Architectures="$arch" -o APT::Sandbox::User="$(id -un)"
    -o Acquire::Languages=none -o Acquire::Retries=3
    -o Dir::Etc::SourceList="$state/sources.list" -o Dir::Etc::SourceParts=/dev/null
    -o Dir::State::Lists="$state/lists" -o Dir::State::Status="$state/status"
    -o Dir::Cache="$state/cache" -o Dir::Cache::Archives="$state/cache"
    # Container images disable this cache, and each call of apt would parse the index again.
    -o Dir::Cache::pkgcache=pkgcache.bin)

read_index() { # suite
    local mirror
    : >"$state/errors"
    for mirror in $mirrors; do
        echo "deb [signed-by=$state/keys.gpg] $mirror $1 main" >"$state/sources.list"
        ! apt-get "${options[@]}" update --error-on=any 2>>"$state/errors" || return 0
    done
    return 1
}

# Adds the keys of newer releases to an old keyring, such as Ubuntu's. Each release has the keys of the next.
update_keyring() {
    local suite
    for suite in bullseye bookworm trixie oldstable stable; do
        read_index $suite || continue
        (cd "$state" && apt-get "${options[@]}" download debian-archive-keyring) || continue
        dpkg-deb --extract "$state"/debian-archive-keyring_*.deb "$state/$suite"
        cat "$state/$suite/usr/share/keyrings/debian-archive-keyring.gpg" >>"$state/keys.gpg"
        rm "$state"/debian-archive-keyring_*.deb
    done
}

open_suite() {
    ! read_index "$1" || return 0
    grep -qE 'NO_PUBKEY|Missing key' "$state/errors" && update_keyring && read_index "$1"
}

package_name() {
    [[ $1 = *-NEWEST ]] || { echo "$1"; return; }
    apt-cache "${options[@]}" pkgnames "${1%NEWEST}" | grep -xE "${1%NEWEST}[0-9]+" | sort -V | tail -n 1
}

download() { # suite, packages
    local name names=()
    open_suite "$1" || { cat "$state/errors" >&2; return 1; }
    for name in "${@:2}"; do names+=("$(package_name "$name")"); done
    echo "fetching from Debian $1: ${names[*]}"
    rm -f "$state"/cache/*.deb
    if [ -n "$with_dependencies" ]; then
        apt-get "${options[@]}" install --download-only --yes --no-install-recommends "${names[@]}" >/dev/null
    else
        (cd "$state/cache" && apt-get "${options[@]}" download "${names[@]}" >/dev/null)
    fi
}

unpack() {
    local name package
    # Debian's root: packages up to bookworm have files in folders that are links into /usr there.
    for name in bin sbin lib lib64; do
        mkdir -p "$folder.new/usr/$name"
        ln -s "usr/$name" "$folder.new/$name"
    done
    for package in "$state"/cache/*.deb; do
        dpkg-deb --fsys-tarfile "$package" | tar --extract --keep-directory-symlink --directory "$folder.new"
        dpkg-deb --show "$package" >>"$folder.new/.versions"
    done
    echo "$wanted" >"$folder.new/.packages"
    rm -rf "$folder"
    mv "$folder.new" "$folder"
}

for suite in ${suites//,/ }; do
    if download "$suite" "$@"; then
        unpack
        exit 0
    fi
    echo "note: Debian $suite does not give $*" >&2
done
exit 1
