# shellcheck shell=sh
# Connects the host with the address $own to the VPN. The keys are in the present folder.

last=${own:?}
last=${last##*.}
"$(command -v wireguard-go || command -v wireguard)" tailscale0 >/dev/null 2>&1 </dev/null
wg set tailscale0 listen-port 41641 private-key "$last"
ip link set tailscale0 mtu 1280 up
ip address add "100.64.0.$last/32" dev tailscale0
for peer in 100 110 120; do
    [ $peer != "$last" ] || continue
    wg set tailscale0 peer "$(wg pubkey <$peer)" endpoint 10.20.20.$peer:41641 \
        allowed-ips 100.64.0.$peer/32 persistent-keepalive 25
    ip route add 100.64.0.$peer dev tailscale0 table 52
done
