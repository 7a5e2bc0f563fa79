#!/usr/bin/env bash
# Installs the Debian packages that building and running swarmnet's lab need, and only those missing.
# usage: tests/lab/install-packages.sh [bench|kernels|machines|screenshot|arm64]
#        (as root, or as a user who may use sudo)
# also installs what only `make bench`, `make kernels`, `make test-vm`, `make screenshot` or
# `make package ARCH=arm64` needs
#
# A package counts as present when what we need of it is: a Docker Engine from elsewhere is fine.
# No service is started or enabled by this: the lab starts its own engines, registry and servers.
set -euo pipefail

missing=()
need() { # package, command or absolute path of a file
    local found
    case $2 in
        /*) [ -e "$2" ] && found=yes || found= ;;
        *) found=$(command -v "$2" || true) ;;
    esac
    [ -n "$found" ] || missing+=("$1")
}

need_emulator() { # architecture as Debian names it
    case $1 in
        amd64) need qemu-system-x86 qemu-system-x86_64 ;;
        arm64) need qemu-system-arm qemu-system-aarch64 ;;
    esac
}

export PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"
need gcc cc
need libc6-dev /usr/include/stdio.h
need linux-libc-dev /usr/include/linux/bpf.h
need clang clang
need libbpf-dev /usr/include/bpf/bpf_helpers.h
need iproute2 ip
need nftables nft
need ethtool ethtool
need iptables iptables
need procps ps
need curl curl
need ca-certificates /etc/ssl/certs/ca-certificates.crt
need docker.io dockerd
need docker-registry docker-registry
need e2fsprogs mkfs.ext4
need libfaketime "/usr/lib/$(uname -m)-linux-gnu/faketime/libfaketimeMT.so.1"
need nginx-light nginx
need prometheus promtool
need chromium-driver chromedriver
need busybox-static busybox
# The other busybox package needs libraries that a container of its own has not.
if ldd "$(command -v busybox)" 2>/dev/null | grep -q '=>'; then missing+=(busybox-static); fi
if [ "${1:-}" = bench ]; then
    need wrk wrk
    need util-linux taskset
    need dnsmasq-base dnsmasq
    need unbound unbound
    need etcd-server etcd
fi
if [ "${1:-}" = kernels ]; then
    need_emulator "$(dpkg --print-architecture)"
    need cpio cpio
    need xz-utils unxz
fi

if [ "${1:-}" = machines ]; then
    need_emulator "$(dpkg --print-architecture)"
    need systemd-container systemd-nspawn
    need debootstrap debootstrap
    need openssh-client ssh
    need tcpdump tcpdump
fi

if [ "${1:-}" = screenshot ]; then
    need fonts-inter /usr/share/doc/fonts-inter
fi

if [ "${1:-}" = arm64 ]; then
    need gcc-aarch64-linux-gnu aarch64-linux-gnu-gcc
    need libc6-dev-arm64-cross /usr/aarch64-linux-gnu/include/stdio.h
    need qemu-user qemu-aarch64
    need_emulator arm64
    need cpio cpio
    need xz-utils unxz
fi

if [ ${#missing[@]} -eq 0 ]; then
    echo "Debian packages: all present"
    exit 0
fi

echo "Debian packages to install: ${missing[*]}"
as_root=()
[ "$(id -u)" -eq 0 ] || as_root=(sudo)

# The way Debian offers to say that services are not to be started now.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
    printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee $policy >/dev/null
    "${as_root[@]}" chmod 755 $policy
    trap '"${as_root[@]}" rm -f $policy' EXIT
fi

"${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    "${missing[@]}" || {
    "${as_root[@]}" apt-get update
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        "${missing[@]}"
}

# Nor with the next boot: they would take ports and addresses that are none of the lab's business.
if command -v systemctl >/dev/null; then
    for package in "${missing[@]}"; do
        case $package in
            docker.io) units="docker.service docker.socket containerd.service" ;;
            docker-registry) units=docker-registry.service ;;
            nginx-light) units=nginx.service ;;
            unbound) units=unbound.service ;;
            etcd-server) units=etcd.service ;;
            *) units= ;;
        esac
        for unit in $units; do
            "${as_root[@]}" systemctl disable "$unit" >/dev/null 2>&1 ||
                echo "note: could not disable $unit; it may start with the next boot"
        done
    done
fi
