#!/usr/bin/env bash
# Fails if a program needs a newer glibc than the given one.
# usage: packaging/check-glibc.sh PROGRAM VERSION
set -euo pipefail

# A name without a number, such as GLIBC_ABI_DT_RELR, sorts last: all of them are newer than 2.34.
needed=$(readelf --version-info "$1" | grep --only-matching 'GLIBC_[0-9A-Z_.]*' | sort --version-sort | tail -n 1)
printf '%s\n' "$needed" "GLIBC_$2" | sort --version-sort --check=quiet || {
    echo "$1 needs $needed, so it does not start with glibc $2. Build it on Debian 12." >&2
    exit 1
}
