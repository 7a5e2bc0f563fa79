#!/bin/sh
# Installs or upgrades swarmnet on this host from the files of a release.
# All work is in functions, so a download that was cut off runs nothing.
set -eu

USAGE="usage: install.sh [OPTION…] [DIRECTORY | URL]

Gets the file for this host from DIRECTORY or the base URL (default: this script's directory), verifies it,
runs its check-config, and installs it. Containers keep running.

  --key FILE       public key that must have signed SHA256SUMS; required for an http:// URL
  --format FORMAT  deb, rpm or tar (default: the installed one, otherwise detected from the package manager)
  --firewall MODE  upgrade even if the input rules would close a published port: auto applies them, forward skips them
  --check          stop after check-config
  --force          install even if check-config fails or a newer version is installed
  --describe       print what this host has and needs, for swarmnet setup"
# Files of an installation from the tar archive; written last, so it also marks a complete installation.
FILE_LIST=/usr/share/doc/swarmnet/installed-files
OPTIONS=/etc/swarmnet/swarmnet.toml
# Exists while an upgraded node skips its input rules, because they would close a published port.
FIREWALL_HOLD=/var/lib/swarmnet/firewall-hold
# Most bytes of a download; the largest release file has a tenth.
BYTES_MAX=200000000

fail() { echo "install.sh: $*" >&2; exit 1; }
has() { command -v "$1" >/dev/null; }

read_arguments() {
    source='' key='' format='' firewall='' force='' mode=install
    # A script from a pipe has no folder, and other users may have filled the working directory.
    case $0 in *.sh) source=$(dirname "$0") ;; esac
    while [ $# -gt 0 ]; do
        case $1 in
            --key) key=${2:?--key needs a file}; shift ;;
            --format) format=${2:?--format needs deb, rpm or tar}; shift ;;
            --firewall) firewall=${2:?--firewall needs auto or forward}; shift ;;
            --force) force=yes ;;
            --check | --describe) mode=${1#--} ;;
            --help | -h) echo "$USAGE"; exit ;;
            -*) fail "unknown option $1; see --help" ;;
            *) source=${1%/} ;;
        esac
        shift
    done
    case $firewall in '' | auto | forward) ;; *) fail "--firewall: use auto or forward, not $firewall" ;; esac
    [ -n "$source" ] || fail "name the folder or the URL of the release files"
    case $source in
        http://*) [ -n "$key" ] || fail "anyone on the network can replace files from http://, and they run as root; use https://, or add --key PUBLIC_KEY" ;;
    esac
}

deb_field() { dpkg-query --show --showformat "\${$1}" swarmnet 2>/dev/null || true; }

# Sets the format and the version of the installation. An interrupted one has no version.
find_installation() {
    installed_format='' installed=''
    case $(deb_field db:Status-Status) in
        '' | not-installed | config-files) ;;
        installed | triggers-*) installed_format=deb installed=$(deb_field Version); return ;;
        *) installed_format=deb; return ;;
    esac
    if has rpm && rpm --quiet --query swarmnet 2>/dev/null; then
        installed_format=rpm installed=$(rpm --query --queryformat '%{VERSION}' swarmnet)
    elif [ -e $FILE_LIST ]; then
        installed_format=tar
        [ ! -s $FILE_LIST ] || installed=$(/usr/bin/swarmnet version | sed -n '1s/.* //p')
    fi
}

# Sets the format for this host, and the end of its file's name.
choose_format() {
    format=${format:-$installed_format}
    if [ -z "$format" ]; then
        if has apt-get; then format=deb; elif has rpm; then format=rpm; else format=tar; fi
    fi
    machine=$(uname -m)
    case $machine in
        x86_64) arch=amd64 ;;
        aarch64) arch=arm64 ;;
        *) fail "there is no release for the processor $machine" ;;
    esac
    case $format in
        deb) suffix=_$arch.deb ;;
        rpm) suffix=-1.$machine.rpm ;;
        tar) suffix=_$arch.tar.gz ;;
        *) fail "--format: use deb, rpm or tar, not $format" ;;
    esac
    [ "$format" = "${installed_format:-$format}" ] || fail "--format: swarmnet is installed as $installed_format here"
}

fetch() { # name of a release file: copies it into the work folder
    case $source in
        http://* | https://*)
            has curl || fail "a URL needs curl"
            # A redirect never leads from https to http. Object stores read a plus sign as a space.
            curl --fail --silent --show-error --location --globoff --proto-redir "=https,${source%%:*}" \
                --connect-timeout 30 --speed-time 60 --max-filesize $BYTES_MAX --output "$work/$1" \
                "$source/$(echo "$1" | sed 's/+/%2B/g')"
            ;;
        *) cp -- "$source/$1" "$work/$1" ;;
    esac || fail "cannot get $1; nothing was changed"
}

verify_signature() {
    [ -r "$key" ] || fail "--key: cannot read $key"
    has ssh-keygen || fail "--key needs ssh-keygen"
    fetch SHA256SUMS.sig
    sed 's/^/swarmnet /' <"$key" >"$work/signers"
    ssh-keygen -q -Y verify -f "$work/signers" -I swarmnet -n swarmnet-release -s "$work/SHA256SUMS.sig" \
        <"$work/SHA256SUMS" || fail "SHA256SUMS is not signed by $key; nothing was changed"
    echo "✓ SHA256SUMS is signed by $key"
}

warn_without_key() {
    if (fetch SHA256SUMS.sig) 2>/dev/null; then
        echo "WARNING: the release has a signature, which was not checked. To check it, add --key PUBLIC_KEY." >&2
    fi
}

# Sets the file for this host and its version.
fetch_package() {
    fetch SHA256SUMS
    if [ -n "$key" ]; then verify_signature; else warn_without_key; fi
    grep -Ex "[0-9a-f]{64}  swarmnet[-_][0-9][0-9a-z.+~]*$suffix" "$work/SHA256SUMS" >"$work/sum" || true
    [ "$(wc -l <"$work/sum")" = 1 ] || fail "SHA256SUMS must list exactly one file swarmnet…$suffix"
    name=$(cut -c67- "$work/sum")
    fetch "$name"
    (cd "$work" && sha256sum --status --check sum) || fail "$name does not match SHA256SUMS; nothing was changed"
    echo "✓ $name matches SHA256SUMS"
    package=$work/$name
    version=${name#swarmnet?}
    version=${version%"$suffix"}
}

unpack() {
    mkdir "$work/root"
    case $format in
        deb) dpkg-deb --extract "$package" "$work/root" ;;
        rpm) rpm2archive - <"$package" | tar -xzf - -C "$work/root" ;;
        tar) tar -xzf "$package" -C "$work/root" ;;
    esac || fail "cannot unpack $name; nothing was changed"
}

check_host() {
    [ -d /run/systemd/system ] || fail "systemd is not running; see \"Without systemd\" in docs/reference/installation.md"
    [ ! -e /etc/systemd/system/swarmnet.service ] ||
        fail "/etc/systemd/system/swarmnet.service would hide the new unit; docs/reference/installation.md explains how to remove it"
    [ "$format" != tar ] || { has nft && has iptables; } || fail "install nftables and iptables first"
    glibc=$(cat "$work/root/usr/share/doc/swarmnet/glibc-version")
    "$work/root/usr/bin/swarmnet" version >/dev/null ||
        fail "swarmnet does not start here; it needs glibc $glibc or newer, and a TMPDIR without noexec"
    [ "$(printf '%s\n' "$installed" "$version" | sort -V | tail -n 1)" = "$version" ] || [ -n "$force" ] ||
        fail "$installed is installed, which is newer than $version; use --force to downgrade"
    "$work/root/usr/bin/swarmnet" check-config --before-install ${firewall:+--firewall-chosen} || [ -n "$force" ] ||
        fail "this host is not ready; nothing was changed"
}

apt_install() {
    apt-get install --yes -qq --no-install-recommends --no-remove --allow-downgrades --reinstall \
        -o DPkg::Lock::Timeout=300 -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confold "$package"
}

install_deb() {
    export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
    # apt refuses to work after an interrupted dpkg.
    [ -n "$installed" ] || [ -z "$installed_format" ] || dpkg --force-confold --configure --pending || true
    # A fresh host may lack the package lists for the dependencies.
    apt_install || { apt-get update -qq && apt_install; }
}

install_rpm() {
    if has dnf; then
        dnf install --assumeyes --quiet "$package"
    elif has zypper; then
        zypper --non-interactive install --oldpackage --allow-unsigned-rpm "$package"
    else
        rpm --upgrade --oldpackage "$package"
    fi
}

# Removes the files of the installed release that the new one lacks.
remove_obsolete_files() {
    [ -f $FILE_LIST ] || return 0
    while read -r file; do
        [ -e "$work/root$file" ] || rm -f "$file"
    done <$FILE_LIST
}

install_tar() {
    files=$(cd "$work/root" && find usr -type f)
    [ -e $OPTIONS ] || files="$files etc/swarmnet/swarmnet.toml"
    # All files are copied before one is replaced, so a full disk leaves the old version whole.
    for file in $files; do
        install -D -m "$(stat -c %a "$work/root/$file")" "$work/root/$file" "/$file.new" || {
            for draft in $files; do rm -f "/$draft.new"; done
            fail "cannot write /$file; no file was replaced"
        }
    done
    sync --file-system /usr/bin
    remove_obsolete_files
    : >$FILE_LIST
    for file in $files; do mv -f "/$file.new" "/$file"; done
    sh "$work/root/activate.sh" "${installed:+upgrade}"
    (cd "$work/root" && find usr -type f) | sed 's,^,/,' >$FILE_LIST
}

# Comes after the installation, because the earlier daemon would not start again with "forward".
choose_firewall() {
    if [ "$firewall" = auto ]; then
        rm $FIREWALL_HOLD
    else
        # The daemon ends the hold when it sees the new value.
        [ ! -e $OPTIONS ] || sed -i --follow-symlinks -E '/^\s*(swarmnet_)?firewall\s*=/Id' $OPTIONS
        printf '\nfirewall = "forward"\n' >>$OPTIONS
    fi
    systemctl restart swarmnet.service || fail "swarmnet $version does not start; see: journalctl -u swarmnet"
}

install_package() {
    if [ "$installed" = "$version" ]; then echo "swarmnet $version is installed already"; else "install_$format"; fi
    systemctl start swarmnet.service || fail "swarmnet $version does not start; see: journalctl -u swarmnet"
    if [ "$firewall" = forward ] || { [ "$firewall" = auto ] && [ -e $FIREWALL_HOLD ]; }; then choose_firewall; fi
    echo "✓ swarmnet $version runs"
}

main() {
    read_arguments "$@"
    [ "$(id -u)" = 0 ] || fail "run it as root"
    export PATH="$PATH:/usr/sbin:/sbin"
    umask 022
    # The lock needs no file of its own, and only root can open this folder.
    exec 9</root
    flock --wait 600 9 || fail "another install.sh is still running"
    find_installation
    choose_format
    if [ "$mode" = describe ]; then printf 'suffix=%s\ninstalled=%s\n' "$suffix" "$installed"; return; fi
    # Hardened hosts mount /tmp and /var/tmp with noexec.
    work=$(mktemp -d "${TMPDIR:-/var/cache}/swarmnet-install.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    trap 'exit 130' HUP INT TERM
    chmod 755 "$work" # apt reads the package as its own user
    fetch_package
    unpack
    check_host
    [ "$mode" = check ] || (install_package) 9<&-
}

{ main "$@" </dev/null; }
