#!/usr/bin/env bash
# Prints the release notes: the section of CHANGELOG.md for the version in Cargo.toml. `make release-notes` runs it.
set -euo pipefail
cd "$(dirname "$0")/.."

version=$(packaging/version.sh)
number=${version%%[+~]*}
notes=$(awk -v number="$number" '/^## / { is_inside = $2 == number; next } is_inside' CHANGELOG.md)
[ -n "$notes" ] || { echo "CHANGELOG.md has no section for $number" >&2; exit 1; }
echo "${notes#$'\n'}"
