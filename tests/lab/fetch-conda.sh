#!/usr/bin/env bash
# Puts one program of a conda-forge package at a path. Does nothing if it is there.
# usage: tests/lab/fetch-conda.sh PACKAGE PATH        for example: traefik=3 target/traefik
set -euo pipefail
# The hashes are those of the wheels for x86_64 and aarch64.
RATTLER='py-rattler==0.28.0'
RATTLER+=' --hash=sha256:4f4ab1d34d5394e7ce130a86e59009c95ace4f5757d9c3af04de1351bcea47eb'
RATTLER+=' --hash=sha256:61b24202374188e72130f1b3dc63b455befaafc3e49e5481a38b6a6c8828c1e0'
package=$1
program=$2
[ ! -x "$program" ] || exit 0
mkdir -p "$(dirname "$program")"
work=$(mktemp -d "$(dirname "$program")/.conda.XXXXXX")
trap 'rm -rf "$work"' EXIT

# Debian has no conda client. Rattler is the conda project's library, and is used without an installation.
fetch_with_rattler() {
    /usr/bin/python3 -m pip --version >/dev/null || { echo "install python3-pip or micromamba" >&2; exit 1; }
    echo "$RATTLER" >"$work/requirements.txt"
    /usr/bin/python3 -m pip install --quiet --only-binary :all: --target "$work/python" --requirement "$work/requirements.txt"
    RATTLER_CACHE_DIR=$work/cache PYTHONPATH=$work/python /usr/bin/python3 - "$package" "$work/prefix" <<'PYTHON'
import asyncio, os, rattler, sys
records = asyncio.run(rattler.solve(["conda-forge"], [sys.argv[1]], virtual_packages=rattler.VirtualPackage.detect()))
asyncio.run(rattler.install(records, sys.argv[2], show_progress=False))
# A thread of Rattler may still be active, and would abort an orderly exit of the interpreter.
os._exit(0)
PYTHON
}

if command -v micromamba >/dev/null; then
    micromamba create --quiet --yes --channel=conda-forge --prefix="$work/prefix" "$package"
else
    fetch_with_rattler
fi
# The installed file is a hard link into the package cache.
cp "$work/prefix/bin/$(basename "$program")" "$work/program"
mv "$work/program" "$program"
