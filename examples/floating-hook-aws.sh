#!/bin/sh
# floating-hook for AWS: associates the Elastic IP $1 with this instance, which has one network interface.
# It is written from the API manual, and has run only against swarmnet's lab. It needs curl and jq.
# The instance's role needs ec2:DescribeAddresses and ec2:AssociateAddress. The instance needs a way to the API
# without the Elastic IP, which replaces its own public address: an endpoint for EC2 in the VPC.
set -eu
API='' METADATA=http://169.254.169.254
# shellcheck source=/dev/null
[ ! -e /etc/swarmnet/cloud.env ] || . /etc/swarmnet/cloud.env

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
            000:* | 408:* | 429:* | 5* | *RequestLimitExceeded*) [ "$pause" = none ] || sleep "$pause" ;;
            *) break ;;
        esac
    done
    printf '%s: HTTP %s: %.160s\n' "$url" "$code" "$(printf %s "$body" | sed 's/<[^>]*>/ /g' | tr -s '\n ' ' ')" >&2
    return 1
}

session=$(request --request PUT --header 'X-aws-ec2-metadata-token-ttl-seconds: 60' "$METADATA/latest/api/token" </dev/null)
metadata() { printf 'header = "X-aws-ec2-metadata-token: %s"\n' "$session" | request "$METADATA/latest/meta-data/$1"; }
own=$(metadata instance-id)
region=$(metadata placement/region)
role=$(metadata iam/security-credentials/)
credentials=$(metadata "iam/security-credentials/$role")
call() {
    printf %s "$credentials" |
        jq --raw-output '"user = \"\(.AccessKeyId):\(.SecretAccessKey)\"\nheader = \"X-Amz-Security-Token: \(.Token)\""' |
        request --aws-sigv4 "aws:amz:$region:ec2" --data "Version=2016-11-15&$1" "${API:-https://ec2.$region.amazonaws.com}/"
}

answer=$(call "Action=DescribeAddresses&PublicIp.1=$1")
field() { printf %s "$answer" | sed -n "s,.*<$1>\(.*\)</$1>.*,\1,p"; }
[ "$(field instanceId)" != "$own" ] || exit 0
allocation=$(field allocationId)
# A second Elastic IP would replace the first without an error.
answer=$(call "Action=DescribeAddresses&Filter.1.Name=instance-id&Filter.1.Value.1=$own")
[ -z "$(field publicIp)" ] || { echo "this instance already has the Elastic IP $(field publicIp)" >&2; exit 1; }
call "Action=AssociateAddress&AllocationId=$allocation&InstanceId=$own&AllowReassociation=true" >/dev/null
