#!/bin/sh
# floating-hook for DigitalOcean: assigns the Reserved IP $1 (IPv4) to this Droplet.
# It is written from the API manual, and has run only against swarmnet's lab. It needs curl and jq.
# /etc/swarmnet/cloud.env, with mode 600, has the line TOKEN=… with a token that may update Reserved IPs.
set -eu
API=https://api.digitalocean.com METADATA=http://169.254.169.254
# shellcheck source=/dev/null
. /etc/swarmnet/cloud.env

get() { curl --silent --show-error --fail --connect-timeout 2 --max-time 10 "$@"; }
# The token comes by standard input, so that no process list shows it.
call() { printf 'Authorization: Bearer %s\n' "$TOKEN" | get --header @- --header 'Content-Type: application/json' "$@"; }

own=$(get "$METADATA/metadata/v1/id")
url=$API/v2/reserved_ips/$1
answer=$(call "$url")
[ "$(printf %s "$answer" | jq .reserved_ip.droplet.id)" != "$own" ] || exit 0

answer=$(call --data "{\"type\": \"assign\", \"droplet_id\": $own}" "$url/actions")
while :; do
    case $(printf %s "$answer" | jq --raw-output .action.status) in
        completed) exit 0 ;;
        in-progress) sleep 0.5 ;;
        *) echo "$answer" >&2; exit 1 ;;
    esac
    answer=$(call "$url/actions/$(printf %s "$answer" | jq .action.id)")
done
