#!/bin/busybox sh
# First process of the emulated machine: mounts what Debian mounts, runs the program, switches off.
export PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root

# Starts this script again on an overlay of the host's files.
switch_to_host_files() {
    for module in overlay virtio_pci virtiofs; do modprobe "$module"; done
    mkdir /host /changes /new
    mount -t virtiofs -o ro host /host
    mount -t tmpfs changes /changes
    mkdir /changes/upper /changes/work
    mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work root /new
    for folder in /new/run /new/scratch /new/var/lib/swarmnet-lab /new/usr/lib/modules; do
        mkdir -p $folder && mount -t tmpfs empty $folder
    done
    cp -a /lib/modules/* /new/usr/lib/modules
    cp /etc/command /etc/environment /etc/host-directory /new/etc
    cp /init /new/init
    ln -sf /bin/busybox /new/usr/sbin/modprobe
    exec switch_root /new /init switched
}

if [ "${1:-}" = switched ]; then
    cd "$(cat /etc/host-directory)" || exit
    export TMPDIR=/scratch # an engine cannot keep its images on an overlay
else
    /bin/busybox --install -s /bin
    ln -s /bin/modprobe /sbin/modprobe # the kernel calls it for devices and filters
    [ ! -e /etc/host-directory ] || switch_to_host_files
fi
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs dev /dev
mount -t bpf bpf /sys/fs/bpf
mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t securityfs security /sys/kernel/security
mkdir /dev/pts /dev/shm
mount -t devpts pts /dev/pts
mount -t tmpfs shm /dev/shm
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr
ip link set lo up
# Docker's load balancers inherit this setting from the first namespace, where no engine of a lab runs.
[ "${1:-}" != switched ] || echo 1 >/proc/sys/net/ipv4/ip_forward
# Tests run side by side: of two that want the first device of a kind, one would not wait for its module.
for module in veth bridge vxlan sch_ingress cls_bpf; do modprobe "$module"; done
# On a real host, udev creates the device files that load these modules.
for module in tun loop; do modprobe "$module"; done
exec >/dev/ttyS1 2>&1
stty raw </dev/ttyS1
echo "== Linux $(uname -r)"
while read -r setting; do export "${setting?}"; done </etc/environment
eval "$(cat /etc/command)"
echo $? >/dev/ttyS2
busybox poweroff -f
