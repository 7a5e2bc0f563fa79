#!/usr/bin/env bash
# Builds target/previous/swarmnet, the version from which the case `mixed_versions` upgrades. Builds only once.
set -euo pipefail
cd "$(dirname "$0")/.."

# Newest commit that users run.
COMMIT=14861731134ea9fc97447ac24ea31c0b81f23960
folder=$PWD/target/previous
[ "$(cat "$folder/commit" 2>/dev/null)" != $COMMIT ] || exit 0
git cat-file -e $COMMIT || {
    echo "this copy lacks the commit $COMMIT: fetch the history, or name an earlier swarmnet with PREVIOUS=PATH" >&2
    exit 1
}
rm -rf "$folder"
mkdir -p "$folder/source/target/debug"
git archive $COMMIT | tar --extract --touch --directory "$folder/source"

# A copy of the gate's build saves compiling the dependencies. In the same folder, cargo would mix up both versions.
for part in .fingerprint build deps; do
    [ ! -d target/debug/$part ] || cp --archive --reflink=auto target/debug/$part "$folder/source/target/debug"
done
sed -n '/^\[profile\.dev\]/,$p' Cargo.toml >"$folder/profile.toml"
(
    cd "$folder/source"
    rm -rf target/debug/.fingerprint/swarmnet*
    CARGO_INCREMENTAL=0 "${CARGO:-cargo}" build --locked --workspace --bin swarmnet --target-dir target \
        --config ../profile.toml
)
mv "$folder/source/target/debug/swarmnet" "$folder"
rm -r "$folder/source"
echo $COMMIT >"$folder/commit"
