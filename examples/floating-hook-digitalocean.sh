#!/bin/sh
# floating-hook for DigitalOcean: assigns the Reserved IP $1 (IPv4) to this Droplet, which can have only one.
# It is written from the API manual, and has run only against swarmnet's lab. It needs curl and jq.
# /etc/swarmnet/cloud.env, with mode 600, has the line TOKEN=… with a token that may update Reserved IPs.
set -eu
API=https://api.digitalocean.com METADATA=http://169.254.169.254
# shellcheck source=/dev/null
. /etc/swarmnet/cloud.env

# Sends a request, with further options of curl from standard input, so that no process list shows credentials.
# Temporary failures are tried again. Other failures print the cloud's own error.
request() {
    options=$(cat)
    for url; do :; done
    for pause in 1 2 4 none; do
        reply=$(printf '%s\n' "$options" | curl --config - --silent --show-error --connect-timeout 2 --max-time 5 \
            --write-out '%{http_code}' "$@") || reply=000
        body=${reply%???}
        code=${reply#"$body"}
        case $code:$body in
            2*) printf %s "$body"; return ;;
            000:* | 408:* | 429:* | 5* | 422:*"pending event"*) [ "$pause" = none ] || sleep "$pause" ;;
            *) break ;;
        esac
    done
    printf '%s: HTTP %s: %.160s\n' "$url" "$code" "$(printf %s "$body" | tr -s '\n ' ' ')" >&2
    return 1
}
call() { printf 'header = "Authorization: Bearer %s"\n' "$TOKEN" | request --header 'Content-Type: application/json' "$@"; }

own=$(request "$METADATA/metadata/v1/id" </dev/null)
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
