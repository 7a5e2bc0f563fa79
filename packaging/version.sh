#!/usr/bin/env bash
# Prints the version of a package: the one in Cargo.toml, and the time of the source.
# So each build of a later source is an upgrade for apt and dnf.
set -euo pipefail
cd "$(dirname "$0")/.."

export TZ=UTC
stamp=$(git log -1 --format=%cd --date=format-local:%Y%m%d%H%M%S)
git diff --quiet HEAD || stamp=$(date +%Y%m%d%H%M%S)
number=$(cargo pkgid --package swarmnet | sed 's/.*[#@]//')
echo "$number+git$stamp"
