#!/bin/sh
# Makes a running systemd-networkd or NetworkManager read swarmnet's file. Every installation runs it.
# A reload also applies all other changed files, and may then interrupt the operator's interfaces. So a manager is
# reloaded only if nothing else in its configuration has changed since it started.

reload() { # unit, paths of its configuration
    unit=$1
    shift
    systemctl --quiet is-active "$unit" 2>/dev/null || return 0
    started=$(TZ=UTC systemctl show --value --property ExecMainStartTimestamp "$unit")
    for path in "$@"; do
        [ -e "$path" ] || continue
        # A changed directory reveals a deleted file. Below /usr, the installation itself has changed it.
        case $path in /usr/*) depth=1 ;; *) depth=0 ;; esac
        if ! changed=$(find -L "$path" -mindepth $depth -newerct "$started" ! -name '00-swarmnet.*') ||
            [ -n "$changed" ]; then
            echo "$unit was not reloaded, because $path has changed since it started. swarmnet check-config reports whether it needs a reload." >&2
            return 0
        fi
    done
    case $unit in
        systemd-networkd) networkctl reload ;;
        NetworkManager) systemctl reload NetworkManager ;;
    esac
}

reload systemd-networkd /etc/systemd/network /run/systemd/network /usr/local/lib/systemd/network /usr/lib/systemd/network
reload NetworkManager /etc/NetworkManager/NetworkManager.conf /etc/NetworkManager/conf.d /run/NetworkManager/conf.d \
    /usr/lib/NetworkManager/conf.d
