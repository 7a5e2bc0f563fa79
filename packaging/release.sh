#!/usr/bin/env bash
# Fills target/release-files. `make release` runs it.
# usage: packaging/release.sh [PROFILE [FOLDER]]
# ARCH=amd64: only this processor; by default this machine's, and arm64 if Rust has its library
# SIGNING_KEY=FILE: private SSH key that signs SHA256SUMS, or the public key of one in ssh-agent
set -euo pipefail
key=${SIGNING_KEY:+$(realpath --canonicalize-existing "$SIGNING_KEY")}
cd "$(dirname "$0")/.."

# Oldest glibc of the supported systems: RHEL 9 and Amazon Linux 2023.
OLDEST_GLIBC=2.34
# A build with Debian 12's glibc starts there.
DEBIAN_12_GLIBC=2.36
own_glibc=$(getconf GNU_LIBC_VERSION | cut --delimiter ' ' --fields 2)
declare -A MACHINE=([amd64]=x86_64 [arm64]=aarch64)
profile=${1:-dist}
destination=${2:-target/release-files}
work=$PWD/target/release-draft
files=$work/files
version=${SWARMNET_VERSION:-$(packaging/version.sh)}
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)

is_newer() { # version, other version
    ! printf '%s\n' "$1" "$2" | sort --version-sort --check=quiet
}

announce_glibc() {
    if is_newer "$own_glibc" $DEBIAN_12_GLIBC; then
        echo "This machine has glibc $own_glibc, so the files may not run on hosts with an older one, such as Debian 12."
        echo "They will state the version that they need. For files that need only glibc $OLDEST_GLIBC, build on Debian 12."
    else
        echo "The files will run on hosts with glibc $OLDEST_GLIBC or newer."
    fi
}

architectures() {
    dpkg --print-architecture
    if [ -d "$(rustc --print target-libdir --target aarch64-unknown-linux-gnu)" ]; then
        echo arm64
    else
        echo "no files for arm64; for them: rustup target add aarch64-unknown-linux-gnu" >&2
    fi
}

# The .rpm and the archive are made of the .deb's files, so only swarmnet/Cargo.toml lists them.
build_packages() { # architecture
    local deb=target/debian/swarmnet_${version}_$1.deb tree=$work/$1 glibc
    ARCH=$1 SWARMNET_VERSION=$version packaging/build.sh "$profile"
    dpkg-deb --extract "$deb" "$tree"
    glibc=$(<"$tree/usr/share/doc/swarmnet/glibc-version")
    if is_newer "$glibc" $OLDEST_GLIBC && ! is_newer "$own_glibc" $DEBIAN_12_GLIBC; then
        echo "swarmnet for $1 needs glibc $glibc, but a build on this system must start with $OLDEST_GLIBC" >&2
        exit 1
    fi
    echo "The files for $1 need glibc $glibc or newer."
    cp "$deb" "$files"
    rpmbuild -bb --quiet --target "${MACHINE[$1]}-linux" --define "_topdir $work/rpm" --define "tree $tree" \
        --define "swarmnet_version $version" --define "glibc $glibc" --define "_buildhost localhost" \
        packaging/rpm/swarmnet.spec
    mv "$work/rpm/RPMS/${MACHINE[$1]}"/*.rpm "$files"
    cp packaging/activate.sh "$tree"
    tar --create --gzip --sort=name --owner=0 --group=0 --mtime="@$SOURCE_DATE_EPOCH" \
        --file "$files/swarmnet_${version}_$1.tar.gz" --directory "$tree" activate.sh etc usr
}

# cargo-cyclonedx writes a file beside each manifest, so it works in a copy of the source.
write_sbom() { # architecture
    mkdir -p "$work/source"
    git ls-files -z | xargs -0 cp --parents --target-directory "$work/source"
    cargo cyclonedx --quiet --manifest-path "$work/source/swarmnet/Cargo.toml" --format json --spec-version 1.5 \
        --target "${MACHINE[$1]}-unknown-linux-gnu"
    sed "s,file://$work/source,file://,g" "$work/source/swarmnet/swarmnet.cdx.json" >"$files/swarmnet_${version}_$1.cdx.json"
}

announce_glibc
echo "The first build takes about 15 minutes on two cores, for each processor."
command -v cargo-cyclonedx >/dev/null || cargo install --debug cargo-cyclonedx --locked --version 0.5.10
rm -rf "$work"
mkdir -p "$files"
for arch in ${ARCH:-$(architectures | uniq)}; do
    build_packages "$arch"
    write_sbom "$arch"
done
cp packaging/install.sh "$files"
(cd "$files" && sha256sum install.sh swarmnet* >SHA256SUMS)
if [ -n "$key" ]; then
    ssh-keygen -q -Y sign -f "$key" -n swarmnet-release "$files/SHA256SUMS"
else
    echo "SHA256SUMS is not signed; set SIGNING_KEY=FILE to sign it" >&2
fi
mkdir -p "$destination"
rm -f "$destination"/{SHA256SUMS*,swarmnet[-_][0-9]*}
mv "$files"/* "$destination"
rm -r "$work"
ls -l "$destination"
