#!/usr/bin/env bash
# Installs the Debian packages that a make target needs, and only those missing.
# usage: tests/lab/install-packages.sh [GROUP…]        (as root, or as a user who may use sudo)
#        GROUP: build, lint, lab, test, bench, fuzz, kernels, emulated-lab, bare, machines, release, browser, screenshot, arm64; without a group: build and lab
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

need_static_busybox() {
    need busybox-static busybox
    # The other busybox package needs libraries that a container of its own has not.
    if ldd "$(command -v busybox)" 2>/dev/null | grep -q '=>'; then missing+=(busybox-static); fi
}

need_keyring() { need debian-archive-keyring /usr/share/keyrings/debian-archive-keyring.gpg; }

need_group() {
    case $1 in
        build)
            need gcc cc
            need libc6-dev /usr/include/stdio.h
            need linux-libc-dev /usr/include/linux/bpf.h
            need clang clang
            need libbpf-dev /usr/include/bpf/bpf_helpers.h
            need ca-certificates /etc/ssl/certs/ca-certificates.crt
            ;;
        lint)
            need shellcheck shellcheck
            need pyflakes3 pyflakes3
            need mypy mypy
            ;;
        lab)
            need iproute2 ip
            need nftables nft
            need ethtool ethtool
            need dnsmasq-base dnsmasq
            need iptables iptables
            need procps ps
            need curl curl
            need docker.io dockerd
            need docker-cli docker
            # With AppArmor in the kernel, an engine starts no container without this program.
            ! grep -qs Y /sys/module/apparmor/parameters/enabled || need apparmor apparmor_parser
            need docker-registry docker-registry
            need libfaketime "/usr/lib/$(uname -m)-linux-gnu/faketime/libfaketimeMT.so.1"
            need nginx-light nginx
            need_keyring
            need_static_busybox
            ;;
        test)
            need e2fsprogs mkfs.ext4
            need openssl openssl
            need python3 /usr/bin/python3
            need socat socat
            need iperf3 iperf3
            need jq jq
            need restic restic
            need tshark tshark
            need fail2ban fail2ban-server
            need python3-pyinotify /usr/share/doc/python3-pyinotify
            need libcap2-bin setcap
            need python3-pip /usr/share/doc/python3-pip
            ;;
        bench)
            need util-linux taskset
            need dnsmasq-base dnsmasq
            need unbound unbound
            need haproxy haproxy
            need socat socat
            ;;
        emulated-lab)
            # Debian 12 has it in a package of QEMU.
            [ ! -e /etc/debian_version ] || grep -q '^12' /etc/debian_version || need virtiofsd /usr/libexec/virtiofsd
            need apparmor apparmor_parser
            ;;
        kernels)
            need_emulator "$(dpkg --print-architecture)"
            need cpio cpio
            need xz-utils unxz
            need iproute2 ip
            need nftables nft
            need ethtool ethtool
            need_keyring
            need_static_busybox
            ;;
        bare)
            need debootstrap debootstrap
            need docker.io dockerd
            need docker-cli docker
            need_keyring
            ;;
        machines)
            need_emulator "$(dpkg --print-architecture)"
            need e2fsprogs mkfs.ext4
            need systemd-container systemd-nspawn
            need debootstrap debootstrap
            need openssh-client ssh
            need tcpdump tcpdump
            ;;
        fuzz)
            need libclang-rt-dev /usr/share/doc/libclang-rt-dev
            need g++ g++
            ;;
        release)
            need rpm rpmbuild
            need dpkg-dev dpkg-shlibdeps
            need openssh-client ssh-keygen
            ;;
        browser)
            need chromium-driver chromedriver
            ;;
        screenshot)
            need fonts-inter /usr/share/doc/fonts-inter
            ;;
        arm64)
            need gcc-aarch64-linux-gnu aarch64-linux-gnu-gcc
            need libc6-dev-arm64-cross /usr/aarch64-linux-gnu/include/stdio.h
            need qemu-user qemu-aarch64
            need_emulator arm64
            need cpio cpio
            need xz-utils unxz
            ;;
        *) echo "no group of packages is named $1" >&2; exit 2 ;;
    esac
}

export PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"
[ $# -gt 0 ] || set -- build lab
for group; do need_group "$group"; done

if [ ${#missing[@]} -eq 0 ]; then
    echo "Debian packages: all present"
    exit 0
fi

mapfile -t missing < <(printf '%s\n' "${missing[@]}" | sort -u)
refuse() { echo "missing packages, by Debian's names: ${missing[*]}. $1" >&2; exit 1; }
command -v apt-get >/dev/null || refuse "This system has no apt: install them by hand, or use make in-container."
as_root=()
if [ "$(id -u)" -ne 0 ]; then
    as_root=(sudo)
    sudo true 2>/dev/null || refuse "Let root run: $0 $*"
fi
echo "Debian packages to install: ${missing[*]}"

installed() {
    dpkg-query --show --showformat '${db:Status-Status} ${binary:Package}\n' |
        sed -e '/^not-installed /d' -e '/^config-files /d' -e 's/.* //' | sort
}

# Disables the units of all new packages, dependencies too: at the next boot they would take ports and addresses.
disable_new_units() {
    local package unit
    command -v systemctl >/dev/null || return 0
    for package in $(comm -13 <(echo "$before") <(installed)); do
        for unit in $(dpkg-query --listfiles "$package" | sed -nE 's,^(/usr)?/lib/systemd/system/([^/]+)$,\2,p'); do
            [ "$(systemctl is-enabled "$unit" 2>/dev/null)" = enabled ] || continue
            "${as_root[@]}" systemctl disable "$unit" >/dev/null 2>&1 ||
                echo "note: could not disable $unit; it may start with the next boot"
        done
    done
}

# An installation that fails halfway has enabled units, too.
before=$(installed)
trap disable_new_units EXIT

# The way Debian offers to say that services are not to be started now.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
    printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee $policy >/dev/null
    "${as_root[@]}" chmod 755 $policy
    trap '"${as_root[@]}" rm -f $policy; disable_new_units' EXIT
fi

# Prints the output of a command only if it fails.
quietly() {
    local output
    output=$("$@" 2>&1 </dev/null) || { echo "$output" >&2; return 1; }
}

# Another source of the machine may be broken; the installation tells whether that matters.
quietly "${as_root[@]}" apt-get update -qq || true
# Before Debian 13, and in Ubuntu, the CLI is a part of the engine's package.
[[ $(apt-cache show docker-cli 2>/dev/null) = *Version:* ]] || missing=("${missing[@]/#docker-cli/docker.io}")
quietly "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "${missing[@]}"
