#!/usr/bin/env bash
# Builds the Debian package and prints its path. `make package` runs it.
# usage: packaging/build.sh [PROFILE]
# PROFILE: cargo's; `dist` is what users get, `release` is faster to build
# ARCH=arm64: the package for another processor than this machine's. Rust needs the target's library:
# rustup target add aarch64-unknown-linux-gnu
# AS_FOR_TESTS=1: with the features that the tests turn on in the libraries, so that their build is used again
set -euo pipefail
cd "$(dirname "$0")/.."

profile=${1:-dist}
generated=target/package
own=$(dpkg --print-architecture)
case ${ARCH:-$own} in
    "$own") target=() built=target/${profile/dev/debug} emulator=() ;;
    arm64)
        tests/lab/install-packages.sh arm64
        export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
        target=(--target aarch64-unknown-linux-gnu)
        built=target/${target[1]}/${profile/dev/debug}
        emulator=(qemu-aarch64 -L /usr/aarch64-linux-gnu)
        ;;
    *) echo "no package is made here for $ARCH" >&2; exit 1 ;;
esac

# This tool runs for seconds, so its full optimization would not pay.
command -v cargo-deb >/dev/null ||
    CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_LTO=off cargo install cargo-deb --locked --version 3.8.0
SWARMNET_VERSION=${SWARMNET_VERSION:-$(packaging/version.sh)}
export SWARMNET_VERSION
program=(--package swarmnet)
[ -z "${AS_FOR_TESTS:-}" ] || program=(--bin swarmnet)
cargo build --locked --profile "$profile" "${program[@]}" "${target[@]}"

rm -rf $generated
mkdir -p $generated/man
swarmnet=("${emulator[@]}" "$built/swarmnet")
"${swarmnet[@]}" man-pages $generated/man
"${swarmnet[@]}" completion bash >$generated/swarmnet.bash
"${swarmnet[@]}" completion zsh >$generated/_swarmnet
"${swarmnet[@]}" completion fish >$generated/swarmnet.fish
glibc=$(packaging/needed-glibc.sh "$built/swarmnet")
echo "$glibc" >$generated/glibc-version

[ "${ARCH:-$own}" = "$own" ] || target+=(--variant cross)
# Only the newest package of a processor is kept.
rm -f target/debian/swarmnet_*_"${ARCH:-$own}".deb
package=$(cargo deb --quiet --no-build --profile "$profile" --package swarmnet --deb-version "$SWARMNET_VERSION" \
    "${target[@]}")
# cargo-deb finds the libraries of a program only for this machine's processor.
if [ "${ARCH:-$own}" != "$own" ]; then
    dpkg-deb --raw-extract "$package" $generated/tree
    sed --in-place "s/^Depends: /&libc6 (>= $glibc), /" $generated/tree/DEBIAN/control
    SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) dpkg-deb --root-owner-group --build $generated/tree "$package" >/dev/null
fi
echo "$package"
