#!/usr/bin/env bash
# Installs the Docker Engine, and what the tutorial uses beside it.
set -euo pipefail

# Debian's own engine needs no further archive and no key, and swarmnet's tests run with it.
# On Debian's kernels it starts containers only if it has apparmor. From Debian 13 on, the CLI is a package of its own.
export DEBIAN_FRONTEND=noninteractive
# Debian looks for updates after a boot, and has apt's lock for some time.
tries=0
until apt-get update; do
    [ $((tries += 1)) -lt 60 ]
    sleep 5
done
apt-get install -o DPkg::Lock::Timeout=300 -y --no-install-recommends docker.io '?exact-name(docker-cli)' apparmor iptables nftables nfs-common curl jq

# The user of `vagrant ssh` may use docker without sudo.
usermod --append --groups docker vagrant
