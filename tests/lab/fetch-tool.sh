#!/usr/bin/env bash
# Fetches a program of another Debian release or of conda-forge into target/tools, once, and prints the path that starts it.
# usage: tests/lab/fetch-tool.sh clang-14 | clang-16 | clang-19 | clang-newest | nft-oldest | nft-newest | docker
# The folder of this path has no other program, so it can go into PATH.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
root=$(realpath -m "$here/../../target/tools/$1")
start=$root/start/${1%%-*}
NEWEST=sid,testing,trixie

fetch() { "$here/fetch-packages.sh" "$@" >&2; }

# Writes the script that runs a program with the libraries of its own release.
write_start() { # program, options
    local libraries
    libraries=usr/lib/$(uname -m)-linux-gnu
    cat >"$root/start.$$" <<SCRIPT
#!/bin/sh
root=\${0%/*}/..
exec "\$root/$libraries"/ld-linux* --library-path "\$root/$libraries" "\$root"/$* "\$@"
SCRIPT
    chmod +x "$root/start.$$"
    mkdir -p "$root/start"
    mv "$root/start.$$" "$start"
}

fetch_clang() { # suites, package
    fetch --with-dependencies "$1" "$root" "$2"
    # Without the option, clang would look for its own files beside the dynamic loader.
    write_start 'usr/lib/llvm-*/bin/clang' -no-canonical-prefixes
}

fetch_nft() { # suites
    fetch --with-dependencies "$1" "$root" nftables
    write_start usr/sbin/nft
}

# The cases start the CLI thousands of times, and Debian's build needs three times as much CPU time to start.
fetch_docker_28() {
    "$here/fetch-conda.sh" docker-cli=28 "$root/usr/bin/docker" >&2 || fetch sid,testing "$root" 'docker-cli=28.*'
}

# The cases read the CLI's output and use old engines, so a CLI after 28 gives way to that of Debian 13.
fetch_docker() {
    if ! { fetch_docker_28 && "$root/usr/bin/docker" --version >/dev/null; }; then
        fetch trixie "$root" docker-cli
        echo "note: the docker CLI of Debian 13 runs in place of CLI 28" >&2
    fi
    mkdir -p "$root/start"
    ln -sf ../usr/bin/docker "$start"
}

[ -x "$start" ] || case $1 in
    clang-14 | clang-16) fetch_clang bookworm "$1" ;;
    clang-19) fetch_clang trixie "$1" ;;
    clang-newest) fetch_clang $NEWEST clang-NEWEST ;;
    nft-oldest) fetch_nft bullseye ;;
    nft-newest) fetch_nft $NEWEST ;;
    docker) fetch_docker ;;
    *) echo "no tool is named $1" >&2; exit 2 ;;
esac
echo "$start"
