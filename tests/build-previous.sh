#!/usr/bin/env bash
# Builds target/previous/swarmnet, the version from which the case `mixed_versions` upgrades. Builds only once.
# usage: tests/build-previous.sh [release]      `release`: target/previous-release/swarmnet, the peer of `make bench`
set -euo pipefail
cd "$(dirname "$0")/.."

# Newest commit that users run.
COMMIT=14861731134ea9fc97447ac24ea31c0b81f23960
if [ "${1:-}" = release ]; then
    folder=$PWD/target/previous-release profile=release built=target/release
else
    folder=$PWD/target/previous profile=dev built=target/debug
fi
[ "$(cat "$folder/commit" 2>/dev/null)" != $COMMIT ] || exit 0
git cat-file -e $COMMIT || {
    echo "this copy lacks the commit $COMMIT: fetch the history, or name an earlier swarmnet with PREVIOUS=PATH" >&2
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
    CARGO_INCREMENTAL=0 "${CARGO:-cargo}" build --locked --workspace --bin swarmnet --target-dir target \
        --profile $profile --config ../profile.toml
)
mv "$folder/source/$built/swarmnet" "$folder"
rm -r "$folder/source"
echo $COMMIT >"$folder/commit"
