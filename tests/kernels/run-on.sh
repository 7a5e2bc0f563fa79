#!/usr/bin/env bash
# Runs a program as root on another kernel, in an emulated machine.
# usage: tests/kernels/run-on.sh SUITE|IMAGE PROGRAM [ARGUMENT…]
#        IMAGE: path of a kernel image, such as ./bzImage; MODULES=DIR/lib/modules/VERSION adds its modules
#        SUITE: bookworm (Linux 6.1), trixie (6.12), sid (the newest); no-btf (6.1 without BTF, which Raspberry Pi
#        OS lacks as well: Debian's User Mode Linux, a process of this machine)
#        SECONDS_MAX=20 tests/kernels/run-on.sh bookworm target/release/swarmnet daemon
#        ARCH=arm64 tests/kernels/run-on.sh trixie target/aarch64-unknown-linux-gnu/release/swarmnet --version
# The machine has the program, the libraries it needs, sh, busybox, ip, tc, ethtool, nft, and the commands or
# files that WITH names; no disk and no way out.
# HOST_FILES=1 gives it 4 GiB and this machine's root file system and project, for a lab; writes stay in its memory.
# CPUS=8 gives an amd64 machine more processors, which take turns on one thread; CPU_MODEL is QEMU's -cpu.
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
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill 2>/dev/null || true; rm -rf "$work"' EXIT
image=
if [[ $suite = */* || -f $suite ]]; then
    image=$suite
    suite=trixie # for the tools
fi
kernel=$(realpath "$kernels")/$suite
[ "$ARCH" = "$own" ] || kernel+=-$ARCH
tools=$kernel-tools # only for another processor than this machine's

refuse() { echo "$1" >&2; exit 2; }

fetch() { "$here/../lab/fetch-packages.sh" "$@" >&2; }

pack() { (cd "$1" && find . -mindepth 1 | cpio --quiet -o -H newc); }

# Prints an archive of the modules that the tests and a lab need.
pack_modules() { # folder lib/modules/VERSION
    local version folder wanted
    version=$(basename "$1")
    folder=$work/modules/lib/modules/$version
    wanted='net|lib|crypto|arch|fs/(overlayfs|fuse)|drivers/(virtio|block/loop)'
    wanted+='|drivers/net/(bonding|dummy|ipvlan|macvlan|tap|tun|veth|vxlan|wireguard)'
    mkdir -p "$folder"
    (
        cd "$1"
        find . -type f -regextype egrep -regex "\./(kernel/($wanted)|modules\.(order|builtin)).*" |
            cpio --quiet --pass-through --make-directories "$folder"
    )
    find "$folder" -name '*.xz' -exec unxz {} + -o -name '*.gz' -exec gunzip {} + \
        -o -name '*.zst' -exec unzstd --quiet --rm {} +
    busybox depmod -b "$work/modules" "$version"
    pack "$work/modules"
}

# Unpacks Debian's kernel, and packs its modules, once.
prepare_debian_kernel() {
    case $suite in
        no-btf) fetch bookworm "$kernel" user-mode-linux ;;
        *) fetch --with-dependencies "$suite" "$kernel" "linux-image-cloud-$ARCH" ;;
    esac
    [ ! "$kernel/modules.cpio" -nt "$0" ] || return 0 # this script chooses the modules
    pack_modules "$(find "$kernel" -path '*/modules/*' -name modules.order -printf '%h\n')" >"$kernel/modules.new"
    ln -f "$(find "$kernel" -type f \( -name 'vmlinuz*' -o -name linux.uml \))" "$kernel/kernel"
    mv "$kernel/modules.new" "$kernel/modules.cpio"
}

# Nothing is kept for the next run, because the image may be built again meanwhile.
prepare_image() {
    [[ -f $image && -r $image ]] || refuse "$image is not a readable kernel image"
    kernel=$work/image
    mkdir "$kernel"
    cp "$image" "$kernel/kernel"
    touch "$kernel/modules.cpio"
    [ -n "${MODULES:-}" ] || return 0
    [ -e "$MODULES/modules.order" ] || refuse "MODULES=$MODULES has no modules.order: name lib/modules/VERSION"
    pack_modules "$(realpath "$MODULES")" >"$kernel/modules.cpio"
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
    local root=$1 tool found wanted="sh ip tc ethtool nft"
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

# Fetches the CLI and the engine of a lab, because the machine cannot. The lab of any build can do that.
prepare_lab() {
    local lab
    lab=$(find "$kernels/.." -maxdepth 2 -type f -name swarmnet-lab -printf '%T@ %p\n' | sort -n | tail -n 1 | cut -d' ' -f2-)
    [ -n "$lab" ] || return 0
    "$here/../lab/fetch-tool.sh" docker
    "$lab" fetch --engine "sid${SWARMNET_LAB_ENGINE:+,$SWARMNET_LAB_ENGINE}"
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
if [ -n "$image" ]; then prepare_image; else prepare_debian_kernel; fi
archives=("$kernel/modules.cpio")
if [ "$ARCH" != "$own" ]; then
    prepare_tools
    archives+=("$tools.cpio")
fi
exec 9>&-
[ -z "${HOST_FILES:-}" ] || prepare_lab >/dev/null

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
        # One thread. Linux patches its own code by way of a breakpoint; on a second thread, QEMU 7.2
        # may still run the breakpoint after its removal, and the kernel panics.
        # Without no_timer_check, Linux panics at boot if a busy host delays the timer's first interrupts.
        # The emulation of "fast" string instructions and of five-level paging is slow.
        # QEMU does not see virtiofsd's writes. Unless Linux clears each page first, it runs the page's earlier code.
        machine=(qemu-system-x86_64 -accel tcg,thread=single -smp "${CPUS:-1}" -cpu "${CPU_MODEL:-max,-erms,-fsrm,-la57}" "${qemu[@]}"
            -append 'console=ttyS0 panic=-1 mitigations=off no_timer_check init_on_alloc=1'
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
    echo "== the kernel of ${image:-$suite} said, at the end:"
    cat "$work/emulator"
    tail -n 40 "$work/kernel"
} >&2
exit "${status:-125}"
