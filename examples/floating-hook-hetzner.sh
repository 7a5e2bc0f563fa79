#!/bin/sh
# floating-hook for Hetzner Cloud: assigns the Floating IP $1 (IPv4) to this host.
# It is written from the API manual, and has run only against swarmnet's lab. It needs curl and jq.
# /etc/swarmnet/cloud.env, with mode 600, has the line TOKEN=… with a token that may write.
set -eu
API=https://api.hetzner.cloud METADATA=http://169.254.169.254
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
            000:* | 408:* | 429:* | 5* | 409:* | 423:*) [ "$pause" = none ] || sleep "$pause" ;;
            *) break ;;
        esac
    done
    printf '%s: HTTP %s: %.160s\n' "$url" "$code" "$(printf %s "$body" | tr -s '\n ' ' ')" >&2
    return 1
}
call() { printf 'header = "Authorization: Bearer %s"\n' "$TOKEN" | request --header 'Content-Type: application/json' "$@"; }

own=$(request "$METADATA/hetzner/v1/metadata/instance-id" </dev/null)
page=1 entry=
while [ -z "$entry" ]; do
    [ "$page" != null ] || { echo "the project has no Floating IP $1" >&2; exit 1; }
    list=$(call "$API/v1/floating_ips?per_page=50&page=$page")
    entry=$(printf %s "$list" | jq --raw-output --arg ip "$1" '.floating_ips[] | select(.ip == $ip) | "\(.id) \(.server)"')
    page=$(printf %s "$list" | jq .meta.pagination.next_page)
done
[ "${entry#* }" != "$own" ] || exit 0

answer=$(call --data "{\"server\": $own}" "$API/v1/floating_ips/${entry% *}/actions/assign")
while :; do
    case $(printf %s "$answer" | jq --raw-output .action.status) in
        success) exit 0 ;;
        running) sleep 0.5 ;;
        *) echo "$answer" >&2; exit 1 ;;
    esac
    answer=$(call "$API/v1/actions/$(printf %s "$answer" | jq .action.id)")
done
