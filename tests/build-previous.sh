#!/usr/bin/env bash
# Builds the last release of swarmnet, once.
# usage: tests/build-previous.sh            target/previous-debug/swarmnet, without optimization, for the cluster cases
#        tests/build-previous.sh release    target/previous-release/swarmnet, the peer of `make compare`
#        tests/build-previous.sh commit     only prints its commit
set -euo pipefail
cd "$(dirname "$0")/.."

VERSION=0.5
COMMIT=4d0fd64775925bcfaceea65805836152afa8cb63

case ${1:-debug} in
    commit) echo $COMMIT; exit ;;
    release) profile=release ;;
    debug)
        # The profile of the current test run has the dependencies already.
        profile=${PROFILE:-dev}
        [ "$profile" = dev ] || export RUSTC_WRAPPER=$PWD/tests/quick-rustc.sh UNOPTIMIZED=all
        ;;
    *) echo "usage: $0 [release | commit]" >&2; exit 2 ;;
esac
folder=$PWD/target/previous-${1:-debug}
built=target/${profile/dev/debug}
[ "$(cat "$folder/commit" 2>/dev/null)" != "$COMMIT" ] || exit 0
git cat-file -e "$COMMIT" || {
    echo "this copy lacks version $VERSION, the commit $COMMIT: git fetch --unshallow" >&2
    exit 1
}
rm -rf "$folder"
mkdir -p "$folder/source/$built"
git archive "$COMMIT" | tar --extract --touch --directory "$folder/source"

# A copy of the present build saves compiling the dependencies. In the same folder, cargo would mix up both versions.
if [ -d "$built/build" ]; then
    mkdir "$folder/source/$built/build"
    find "$built/build" -mindepth 1 -maxdepth 1 ! -name 'swarmnet*' \
        -exec cp --archive --reflink=auto --target-directory "$folder/source/$built/build" {} +
fi
sed -n '/^\[profile\.release\]/,$p' Cargo.toml >"$folder/profile.toml"
(
    cd "$folder/source"
    RUSTC_WORKSPACE_WRAPPER='' CARGO_INCREMENTAL=0 "${CARGO:-cargo}" build --locked --workspace --bin swarmnet --target-dir target \
        --profile "$profile" --config ../profile.toml
)
mv "$folder/source/$built/swarmnet" "$folder"
rm -r "$folder/source"
echo "$COMMIT" >"$folder/commit"
