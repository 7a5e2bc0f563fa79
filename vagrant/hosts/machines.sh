# Hosts in emulated machines: each with Debian's own kernel, and reached by ssh.

DEADLINE=900
# The emulated machine has this machine's processor.
case $(dpkg --print-architecture) in
    arm64)
        TOOLS=(qemu-system-aarch64:qemu-system-arm)
        QEMU=(qemu-system-aarch64 -machine virt -cpu cortex-a72 -accel tcg,thread=multi -smp 2)
        CONSOLE=ttyAMA0
        ;;
    *)
        TOOLS=(qemu-system-x86_64:qemu-system-x86)
        # One processor, for the reason in tests/kernels/run-on.sh.
        QEMU=(qemu-system-x86_64 -cpu max -accel tcg -smp 1)
        CONSOLE=ttyS0
        ;;
esac
TOOLS+=(mke2fs:e2fsprogs ssh:openssh-client tcpdump:tcpdump)
# What is on every machine beside the common Debian. The packages that the scripts install are there already:
# emulated machines would need minutes to unpack them.
MACHINE=$DEBIAN-machine
KEY=$DISKS/key

prepare_hosts() {
    [ $MACHINE/done -nt $DEBIAN/bin/busybox ] || {
        rm -rf $MACHINE
        cp -a $DEBIAN $MACHINE
        printf '#!/bin/sh\nexit 101\n' >$MACHINE/usr/sbin/policy-rc.d
        chmod +x $MACHINE/usr/sbin/policy-rc.d
        rm $MACHINE/etc/systemd/system/bpf.service $MACHINE/etc/systemd/system/*/bpf.service
        {
            echo 'export DEBIAN_FRONTEND=noninteractive'
            echo "apt-get install -y --no-install-recommends linux-image-cloud-$(dpkg --print-architecture) openssh-server"
            grep --no-filename '^apt-get install' vagrant/provision/{engine,nfs-server}.sh
        } | chroot $MACHINE bash -e
        rm $MACHINE/usr/sbin/policy-rc.d
        chroot $MACHINE systemctl enable systemd-networkd
        touch $MACHINE/done
    }
}

connect_hosts() {
    local host
    for host in "${HOSTS[@]}"; do
        ip -n $LAN tuntap add dev "$host" mode tap
        ip -n $LAN link set dev "$host" up master lan
    done
    ssh-keygen -q -t ed25519 -N '' -f $KEY
}

make_host() { # host: its disk, as Vagrant leaves it before the scripts run
    local root=$DISKS/root
    cp -a $MACHINE $root
    name_host "$1" $root
    network $root eth0 10.0.2.15/24 'Gateway=10.0.2.2'
    network $root eth1 "${ADDRESS[$1]}/24"
    install -D -m 0600 $KEY.pub $root/root/.ssh/authorized_keys
    mke2fs -q -t ext4 -d $root "$DISKS/$1.disk" 6G
    rm -r $root
}

network() { # root, device, address, line
    printf '[Match]\nName=%s\n[Network]\nAddress=%s\n%s\n' "$2" "$3" "${4:-}" >"$1/etc/systemd/network/$2.network"
}

# Starts a machine. Without norandmaps, QEMU translates each program anew at each of its starts.
boot() { # host
    local number
    number=$(printf '%02x' "${ADDRESS[$1]##*.}")
    mkdir -p "$CGROUP/$1"
    (
        echo $BASHPID >"$CGROUP/$1/cgroup.procs"
        exec ip netns exec $LAN "${QEMU[@]}" -m 2048 \
            -kernel $MACHINE/vmlinuz -initrd $MACHINE/initrd.img \
            -append "root=/dev/vda rw net.ifnames=0 console=$CONSOLE mitigations=off norandmaps no_timer_check panic=-1" \
            -drive "file=$DISKS/$1.disk,if=virtio,format=raw,cache=unsafe" \
            -netdev user,id=nat,restrict=on -device "virtio-net-pci,netdev=nat,mac=52:54:00:00:00:$number" \
            -netdev "tap,id=lan,ifname=$1,script=no,downscript=no" \
            -device "virtio-net-pci,netdev=lan,mac=52:54:00:00:01:$number" \
            -no-reboot -display none -monitor none -serial "file:$DISKS/$1.log" </dev/null
    ) &
    process[$1]=$!
    wait_for "$1 has booted" is_up "$1"
}

on() { # host, command: runs it there as root; commands share a connection, because a login takes seconds
    local host=$1
    shift
    ip netns exec $LAN ssh -F none -i $KEY -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \
        -o LogLevel=ERROR -o ConnectTimeout=60 -o ServerAliveInterval=60 \
        -o ControlMaster=auto -o ControlPersist=30 -o "ControlPath=$DISKS/ssh-${process[$host]}" "root@${ADDRESS[$host]}" \
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin $(printf '%q ' "$@")"
}
