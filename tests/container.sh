#!/usr/bin/env bash
# Runs make in a container of the Dockerfile. The container's `target` is target/container/BASE.
# usage: tests/container.sh ARGUMENT_OF_MAKE…
#        BASE=IMAGE; NODE_IMAGE=IMAGE; STAGE of the Dockerfile; NETWORK=host for a proxy on this machine; UNPRIVILEGED=1
set -euo pipefail
cd "$(dirname "$0")/.."

docker info >/dev/null 2>&1 || {
    echo "✗ no Docker Engine answers. Remedy: install and start Docker, and use sudo or the group docker." >&2
    exit 1
}
name=${BASE:-default} stage=${STAGE:-complete}
name=${name//[^a-zA-Z0-9.]/-}
image=swarmnet-build:$name-$stage folder=$PWD/target/container/$name
mkdir -p "$folder" target/release-files
docker build ${BASE:+--build-arg "BASE=$BASE"} ${NODE_IMAGE:+--build-arg "NODE_IMAGE=$NODE_IMAGE"} \
    ${NETWORK:+--network "$NETWORK"} --target "$stage" --tag "$image" .

# Engines cannot keep their layers on the overlay file system of a container.
options=(--rm --init --security-opt label=disable --volume /var/lib/swarmnet-lab --volume /tmp --shm-size 1g)
[ ! -t 0 ] || options+=(--interactive --tty)
if [ -z "${UNPRIVILEGED:-}" ] && [ "$*" != release ]; then
    # The lab makes namespaces and cgroups, loads BPF programs and runs Docker Engines.
    options+=(--privileged --cgroupns host --volume /sys/fs/cgroup:/sys/fs/cgroup)
    [ ! -d /lib/modules ] || options+=(--volume /lib/modules:/lib/modules:ro)
fi
if [ -n "${RESULTS:-}" ]; then
    mkdir -p "$RESULTS"
    RESULTS=$(realpath "$RESULTS")
    options+=(--volume "$RESULTS:$RESULTS" --env RESULTS)
fi
# shellcheck disable=SC2016 # for the shell of the container
exec docker run "${options[@]}" ${NETWORK:+--network "$NETWORK"} --env STRICT --env DEBIAN_MIRROR \
    --volume "$PWD:$PWD" --workdir "$PWD" --volume "$folder:$PWD/target" \
    --volume "$PWD/target/release-files:$PWD/target/release-files" \
    --volume "$PWD/target/container/cargo:/root/.cargo" --env CARGO_HOME=/root/.cargo \
    "$image" sh -c 'PATH=$PATH:$CARGO_HOME/bin exec make "$@"' make "$@"
