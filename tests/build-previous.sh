#!/usr/bin/env bash
# Builds target/previous/swarmnet, the version from which the case `mixed_versions` upgrades. Builds only once.
# usage: tests/build-previous.sh [release | 0.2]
#        release: target/previous-release/swarmnet, the peer of `make bench`; 0.2: target/version-0.2/swarmnet
set -euo pipefail
cd "$(dirname "$0")/.."

# Newest commit that users run.
COMMIT=e6861bede7c972b8feec21e565819ae5e69b9e3e
folder=$PWD/target/previous profile=dev built=target/debug
case ${1:-} in
    release) folder+=-release profile=release built=target/release ;;
    0.2) folder=$PWD/target/version-0.2 COMMIT=14861731134ea9fc97447ac24ea31c0b81f23960 ;;
esac
[ "$(cat "$folder/commit" 2>/dev/null)" != $COMMIT ] || exit 0
git cat-file -e $COMMIT || {
    echo "this copy lacks the commit $COMMIT: git fetch --unshallow" >&2
    exit 1
}
rm -rf "$folder"
mkdir -p "$folder/source/$built"
git archive $COMMIT | tar --extract --touch --directory "$folder/source"

# A copy of the present build saves compiling the dependencies. In the same folder, cargo would mix up both versions.
for part in .fingerprint build deps; do
    [ ! -d $built/$part ] || cp --archive --reflink=auto $built/$part "$folder/source/$built"
done
sed -n '/^\[profile\.release\]/,$p' Cargo.toml >"$folder/profile.toml"
(
    cd "$folder/source"
    rm -rf $built/.fingerprint/swarmnet*
    RUSTC_WORKSPACE_WRAPPER='' CARGO_INCREMENTAL=0 "${CARGO:-cargo}" build --locked --workspace --bin swarmnet --target-dir target \
        --profile $profile --config ../profile.toml
)
mv "$folder/source/$built/swarmnet" "$folder"
rm -r "$folder/source"
echo $COMMIT >"$folder/commit"
