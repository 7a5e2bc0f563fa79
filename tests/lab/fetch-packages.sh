#!/usr/bin/env bash
# Unpacks Debian packages of another release into a folder of their own: kernels, engines and clients
# that swarmnet is tried with. Nothing is installed on this machine.
# usage: tests/lab/fetch-packages.sh [--with-dependencies] SUITE FOLDER PACKAGE…
#        SUITE as in Debian's archive: bookworm, trixie, sid; ARCH=arm64: packages for another processor
#        PACKAGE as for apt, so `docker.io=28.5.2+*` refuses any other version
# Does nothing if FOLDER holds these packages already. Signatures are checked with Debian's own keys.
set -euo pipefail

with_dependencies=
if [ "$1" = --with-dependencies ]; then with_dependencies=yes; shift; fi
suite=$1 folder=$2
shift 2
arch=${ARCH:-$(dpkg --print-architecture)}
wanted="$suite $arch $* $with_dependencies"
[ "$(cat "$folder/.packages" 2>/dev/null)" != "$wanted" ] || exit 0

# The mirror that this machine uses for Debian itself.
mirror=$(apt-get indextargets --format '$(REPO_URI) $(ORIGIN) $(COMPONENT)' |
    awk '$2 == "Debian" && $3 == "main" && $1 !~ /security/ { print $1; exit }')
mirror=${mirror:-http://deb.debian.org/debian/}
keys=/usr/share/keyrings/debian-archive-keyring.gpg

# apt with a state of its own: as on a machine without a single package.
state=$folder.apt
rm -rf "$folder.new" "$state"
mkdir -p "$folder.new" "$state"/{lists,cache}/partial
touch "$state/status"
echo "deb [signed-by=$keys] $mirror $suite main" >"$state/sources.list"
apt=(apt-get -qq -o APT::Architecture="$arch" -o APT::Architectures="$arch" -o APT::Sandbox::User=root
    -o Acquire::Languages=none -o Acquire::Retries=5
    -o Dir::Etc::SourceList="$state/sources.list" -o Dir::Etc::SourceParts=/dev/null
    -o Dir::State::Lists="$state/lists" -o Dir::State::Status="$state/status"
    -o Dir::Cache="$state/cache" -o Dir::Cache::Archives="$state/cache")
echo "fetching from Debian $suite: $*"
"${apt[@]}" update
if [ -n "$with_dependencies" ]; then
    "${apt[@]}" install --download-only --yes --no-install-recommends "$@" >/dev/null
else
    (cd "$state/cache" && "${apt[@]}" download "$@" >/dev/null)
fi
# Debian's root: packages up to bookworm have files in folders that are links into /usr there.
for name in bin sbin lib lib64; do
    mkdir -p "$folder.new/usr/$name"
    ln -s "usr/$name" "$folder.new/$name"
done
for package in "$state"/cache/*.deb; do
    dpkg-deb --fsys-tarfile "$package" |
        tar --extract --keep-directory-symlink --directory "$folder.new"
done
rm -rf "$state" "$folder"
echo "$wanted" >"$folder.new/.packages"
mv "$folder.new" "$folder"
