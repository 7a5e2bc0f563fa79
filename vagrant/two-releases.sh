#!/usr/bin/env bash
# Builds two signed releases of this source into target/vagrant/release, for the upgrades of setup.sh.
# usage: vagrant/two-releases.sh PROFILE
set -euo pipefail
cd "$(dirname "$0")/.."

folder=target/vagrant/release
rm -rf $folder
mkdir -p $folder
ssh-keygen -q -t ed25519 -N '' -f $folder/key
version=${SWARMNET_VERSION:-$(packaging/version.sh)}
ARCH=$(dpkg --print-architecture)
export ARCH SIGNING_KEY=$folder/key
# A second link with LTO would take a quarter of an hour, so the older package takes the build of the tests.
SWARMNET_VERSION=${version%%[+~]*}~git1 AS_FOR_TESTS=1 packaging/release.sh "${1/dist/release}" $folder/old
SWARMNET_VERSION=$version packaging/release.sh "$1" $folder/new
