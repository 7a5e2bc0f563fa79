#!/usr/bin/env bash
# Prints the version of a package. The commit with the tag vNUMBER has the plain number of Cargo.toml.
# Other sources add their time: after `~` before this release, and after `+` after it.
# So each build of a later source is an upgrade for apt and dnf, and so is the release itself.
set -euo pipefail
cd "$(dirname "$0")/.."

export TZ=UTC
number=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
tag=v$number
if git diff --quiet HEAD; then
    if [ -n "$(git tag --points-at HEAD "$tag")" ]; then
        echo "$number"
        exit 0
    fi
    stamp=$(git log -1 --format=%cd --date=format-local:%Y%m%d%H%M%S)
else
    stamp=$(date +%Y%m%d%H%M%S)
fi
if [ -n "$(git tag --merged HEAD "$tag")" ]; then echo "$number+git$stamp"; else echo "$number~git$stamp"; fi
