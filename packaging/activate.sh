#!/bin/sh
# Starts swarmnet after its installation from the .rpm or the tar archive; debian/postinst does so for the .deb.
# usage: activate.sh [upgrade]
set -e

getent group docker >/dev/null || groupadd --system docker
[ "${1:-}" = upgrade ] || systemctl --quiet enable swarmnet.socket swarmnet-plugin.socket swarmnet.service
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    # The sockets stay open: a container may have mounted one, and docker commands wait for the new daemon.
    if [ "${1:-}" = upgrade ]; then verb=try-restart; else verb=restart; fi
    systemctl "$verb" swarmnet.service || true
fi
# firewalld reads its zones only at its start.
if firewall-cmd --quiet --state 2>/dev/null && ! firewall-cmd --quiet --info-zone=swarmnet >/dev/null 2>&1; then
    firewall-cmd --quiet --reload || true
fi
/usr/bin/swarmnet docker-socket take --unless-chosen || true
