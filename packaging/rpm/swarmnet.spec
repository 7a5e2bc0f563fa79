# The .rpm has the files of the .deb. packaging/release.sh defines their folder (tree) and the version.
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.xzdio

Name: swarmnet
Version: %{swarmnet_version}
Release: 1
Summary: Docker Swarm mode with an eBPF data plane
License: Apache-2.0
AutoReqProv: no
Requires: glibc >= %{glibc}, libgcc_s.so.1()(64bit), iptables, nftables, systemd

%description
swarmnet runs beside the Docker Engine. Services, stacks and networks are
managed with the docker commands; services see the addresses of their clients.

%install
mkdir -p "%{buildroot}"
cp -a "%{tree}/usr" "%{tree}/etc" "%{buildroot}"
mv "%{buildroot}/usr/share/zsh/vendor-completions" "%{buildroot}/usr/share/zsh/site-functions"

%post
[ "$1" = 1 ] || set -- upgrade
%include packaging/activate.sh

%preun
if [ "$1" = 0 ]; then
    systemctl --quiet disable --now swarmnet.service swarmnet.socket swarmnet-plugin.socket
    /usr/bin/swarmnet daemon --cleanup --log warn ||
        echo "swarmnet was only partly removed. To finish, start the Docker Engine, reinstall swarmnet and remove it again." >&2
    rmdir /run/swarmnet 2>/dev/null || true
fi

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true

%files
%dir /etc/swarmnet
%config(noreplace) /etc/swarmnet/swarmnet.toml
/usr/bin/swarmnet
/usr/lib/firewalld/zones/swarmnet.xml
/usr/lib/NetworkManager/conf.d/00-swarmnet.conf
/usr/lib/systemd/network/00-swarmnet.network
/usr/lib/systemd/system/*
/usr/share/bash-completion/completions/swarmnet
/usr/share/doc/swarmnet
/usr/share/fish/vendor_completions.d/swarmnet.fish
/usr/share/man/man1/*
/usr/share/zsh/site-functions/_swarmnet
