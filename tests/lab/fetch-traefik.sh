#!/usr/bin/env bash
# Puts Traefik, which Debian does not have, from conda-forge into a directory. Does nothing if it is there.
# usage: tests/lab/fetch-traefik.sh DIRECTORY
set -euo pipefail
PACKAGE='traefik=3'
directory=$1
[ ! -x "$directory/traefik" ] || exit 0
work=$(mktemp -d "$directory/.traefik.XXXXXX")
trap 'rm -rf "$work"' EXIT

# Debian has no conda client either. Rattler is the conda project's library, and is used without an installation.
fetch_with_rattler() {
    /usr/bin/python3 -m pip --version >/dev/null || { echo "install python3-pip or micromamba" >&2; exit 1; }
    /usr/bin/python3 -m pip install --quiet --only-binary :all: --target "$work/python" py-rattler==0.28.0
    RATTLER_CACHE_DIR=$work/cache PYTHONPATH=$work/python /usr/bin/python3 - "$PACKAGE" "$work/prefix" <<'PYTHON'
import asyncio, os, rattler, sys
records = asyncio.run(rattler.solve(["conda-forge"], [sys.argv[1]], virtual_packages=rattler.VirtualPackage.detect()))
asyncio.run(rattler.install(records, sys.argv[2], show_progress=False))
# A thread of Rattler may still be active, and would abort an orderly exit of the interpreter.
os._exit(0)
PYTHON
}

if command -v micromamba >/dev/null; then
    micromamba create --yes --channel=conda-forge --prefix="$work/prefix" "$PACKAGE"
else
    fetch_with_rattler
fi
mv "$work/prefix/bin/traefik" "$directory"
