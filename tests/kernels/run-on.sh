#!/usr/bin/env bash
# Runs a program as root on the kernel of a Debian release, in an emulated machine.
# usage: tests/kernels/run-on.sh SUITE PROGRAM [ARGUMENT…]
#        SUITE: bookworm (Linux 6.1), trixie (6.12), sid (the newest); no-btf (6.1 without BTF, which Raspberry Pi
#        OS lacks as well: Debian's User Mode Linux, a process of this machine)
#        SECONDS_MAX=20 tests/kernels/run-on.sh bookworm target/release/swarmnet daemon
#        ARCH=arm64 tests/kernels/run-on.sh trixie target/aarch64-unknown-linux-gnu/release/swarmnet --version
# The machine has the program, the libraries it needs, sh, busybox, ip, ethtool, nft, and the commands or
# files that WITH names; no disk and no way out.
# HOST_FILES=1 gives it 4 GiB and this machine's root file system and project, for a lab; writes stay in its memory.
# ICOUNT=1 lets its clock advance by one nanosecond for each instruction.
# Prints what the program prints, and if it fails what the kernel said; ends with the program's status.
set -euo pipefail

SECONDS_MAX=${SECONDS_MAX:-1800} # for a program that hangs
suite=$1 program=$(realpath "$2")
shift 2
here=$(dirname "$(realpath "$0")")
own=$(dpkg --print-architecture)
export ARCH=${ARCH:-$own}
kernels=${CARGO_TARGET_DIR:-$here/../../target}/kernels
mkdir -p "$kernels"
kernel=$(realpath "$kernels")/$suite
[ "$ARCH" = "$own" ] || kernel+=-$ARCH
tools=$kernel-tools # only for another processor than this machine's

fetch() { "$here/../lab/fetch-packages.sh" "$@" >&2; }

pack() { (cd "$1" && find . -mindepth 1 | cpio --quiet -o -H newc); }

# Unpacks the kernel, and packs the modules of its network, once.
prepare_kernel() {
    case $suite in
        no-btf) fetch bookworm "$kernel" user-mode-linux ;;
        *) fetch --with-dependencies "$suite" "$kernel" "linux-image-cloud-$ARCH" ;;
    esac
    [ ! "$kernel/modules.cpio" -nt "$0" ] || return 0 # this script chooses the modules
    local modules version folder
    modules=$(find "$kernel" -path '*/modules/*' -name modules.order -printf '%h\n')
    version=$(basename "$modules")
    folder=$(mktemp -d)
    mkdir -p "$folder/lib/modules/$version"
    (
        cd "$modules"
        find kernel -type f -regex 'kernel/\(net\|lib\|crypto\|arch\|fs/overlayfs\|drivers/net/\(bonding\|veth\|vxlan\|wireguard\)\).*' |
            cpio --quiet --pass-through --make-directories "$folder/lib/modules/$version"
        cp modules.order modules.builtin* "$folder/lib/modules/$version"
    )
    find "$folder" -name '*.xz' -exec unxz {} +
    busybox depmod -b "$folder" "$version"
    pack "$folder" >"$kernel/modules.new"
    rm -r "$folder"
    ln -f "$(find "$kernel" -type f \( -name 'vmlinuz*' -o -name linux.uml \))" "$kernel/kernel"
    mv "$kernel/modules.new" "$kernel/modules.cpio"
}

# Packs the tools for another processor, and their libraries, once.
prepare_tools() {
    fetch --with-dependencies "$suite" "$tools" busybox-static dash ethtool iproute2 libgcc-s1 nftables
    [ ! -s "$tools.cpio" ] || [ "$tools.cpio" -ot "$tools/.packages" ] || return 0
    rm -rf "$tools"/{lib,usr/share/{doc,man,locale}}
    mkdir "$tools/lib" # a folder, since it has the kernel's modules, too
    (cd "$tools/lib" && ln -s ../usr/lib/ld-linux* .)
    pack "$tools" >"$tools.new"
    mv "$tools.new" "$tools.cpio"
}

# Copies programs to the same place below the folder, with the libraries they need.
copy() { # folder program…
    local folder=$1 program library
    shift
    for program in "$@"; do
        install -D "$program" "$folder$program"
        for library in $(ldd "$program" 2>/dev/null | grep -o '/[^ ]*'); do
            [ -e "$folder$library" ] || install -D "$library" "$folder$library"
        done
    done
}

# Fills the folder with the program and all that it finds in the machine.
fill_root() { # folder
    local root=$1 tool found wanted="sh ip ethtool nft"
    mkdir -p "$root"/{proc,sys,dev,run,tmp,etc,root,var/lib}
    ln -s ../run "$root/var/run"
    if [ "$ARCH" = "$own" ]; then
        mkdir "$root"/{bin,sbin}
        install "$(command -v busybox)" "$root/bin/busybox"
    else
        wanted=
    fi
    for tool in $wanted ${WITH:-}; do
        found=$tool
        [[ $tool = /* && -f $tool ]] || found=$(command -v "$tool") || { echo "$tool is missing: make build" >&2; exit 1; }
        copy "$root" "$(realpath -s "$found")"
    done
    # A shell, for example, is among the tools for the other processor.
    [ -e "$tools$program" ] || copy "$root" "$program"
    install "$here/init.sh" "$root/init"
}

# Lets the lab of the test program's build fetch its engine, because the machine cannot.
prepare_lab() {
    "$here/../lab/fetch-tool.sh" docker
    "${program%/deps/*}/swarmnet-lab" fetch --engine "sid${SWARMNET_LAB_ENGINE:+,$SWARMNET_LAB_ENGINE}"
}

# Starts virtiofsd, which ends with the machine, and adds its options to `qemu`.
share_files() {
    mkdir "$work/host"
    # shellcheck disable=SC2016 # the inner shell expands its arguments
    PATH=$PATH:/usr/lib/qemu:/usr/libexec unshare --mount sh -ec '
        mount -o bind,ro / "$1/host"
        mount -o bind,ro "$2" "$1/host$2"
        exec virtiofsd "--socket-path=$1/files" -o "source=$1/host" -o sandbox=chroot -o cache=always
    ' sh "$work" "$(realpath "$here/../..")" >"$work/virtiofsd" 2>&1 &
    until [ -S "$work/files" ]; do
        kill -0 $! || { cat "$work/virtiofsd" >&2; exit 1; }
        sleep 0.1
    done
    qemu+=(-m 4G -object 'memory-backend-memfd,id=memory,size=4G,share=on' -numa 'node,memdev=memory'
        -chardev "socket,id=files,path=$work/files" -device 'vhost-user-fs-pci,chardev=files,tag=host')
}

export PATH="/usr/sbin:/usr/bin:$PATH"
exec 9>"$kernel.lock"
flock 9
prepare_kernel
archives=("$kernel/modules.cpio")
if [ "$ARCH" != "$own" ]; then
    prepare_tools
    archives+=("$tools.cpio")
fi
exec 9>&-
[ -z "${HOST_FILES:-}" ] || prepare_lab >/dev/null

work=$(mktemp -d)
trap 'jobs -p | xargs -r kill 2>/dev/null || true; rm -rf "$work"' EXIT
fill_root "$work/root"
printf '%q ' "$program" "$@" >"$work/root/etc/command"
# The tests ask the environment for what is to be run.
env | grep -E '^(RUST_|SWARMNET_)' >"$work/root/etc/environment" || true
[ -z "${HOST_FILES:-}" ] || pwd >"$work/root/etc/host-directory"
{ cat "${archives[@]}"; pack "$work/root"; } >"$work/initrd"

# Three serial lines: what the kernel says, what the program prints, how it ended.
qemu=(-kernel "$kernel/kernel" -initrd "$work/initrd" -nic none -no-reboot -display none
    -monitor none -serial "file:$work/kernel")
if [ -n "${HOST_FILES:-}" ]; then share_files; else qemu+=(-m 2048); fi
[ -z "${ICOUNT:-}" ] || qemu+=(-icount shift=0)
case $suite-$ARCH in
    no-btf-*)
        machine=("$kernel/kernel" mem=2048M "initrd=$work/initrd" panic=-1
            con=null con0=null,fd:3 ssl=null ssl1=null,fd:1 ssl2=null,fd:4)
        ;;
    *-amd64)
        # One processor. Linux patches its own code by way of a breakpoint; on a second processor, QEMU 7.2
        # may still run the breakpoint after its removal, and the kernel panics.
        # Without no_timer_check, Linux panics at boot if a busy host delays the timer's first interrupts.
        machine=(qemu-system-x86_64 -accel tcg -smp 1 -cpu max "${qemu[@]}"
            -append 'console=ttyS0 panic=-1 mitigations=off no_timer_check'
            -serial stdio -serial "file:$work/status")
        ;;
    *-arm64) # a Raspberry Pi 4 has this processor
        machine=(qemu-system-aarch64 -machine virt -accel tcg,thread=multi -smp 2 -cpu cortex-a72 "${qemu[@]}"
            -append 'console=ttyAMA0 panic=-1 mitigations=off'
            -chardev null,id=none -device pci-serial,chardev=none
            -chardev stdio,id=output -device pci-serial,chardev=output
            -chardev "file,id=status,path=$work/status" -device pci-serial,chardev=status)
        ;;
esac
# Without --foreground, the machine would leave the process group and miss Ctrl-C.
timeout --foreground "$SECONDS_MAX" "${machine[@]}" </dev/null 3>"$work/kernel" 4>"$work/status" 2>"$work/emulator" ||
    [ $? != 124 ] || echo "the machine was ended after SECONDS_MAX=$SECONDS_MAX seconds" >>"$work/emulator"
status=$(tr -dc 0-9 <"$work/status")
[ "${status:-1}" = 0 ] || {
    echo "== the kernel of $suite said, at the end:"
    cat "$work/emulator"
    tail -n 40 "$work/kernel"
} >&2
exit "${status:-125}"
