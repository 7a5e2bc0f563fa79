#!/bin/sh
# floating-hook for AWS: associates the Elastic IP $1 with this instance, which has one network interface.
# It is written from the API manual, and has run only against swarmnet's lab. It needs curl and jq.
# The instance's role needs ec2:DescribeAddresses and ec2:AssociateAddress. The instance needs a way to the API
# without the Elastic IP, which replaces its own public address: an endpoint for EC2 in the VPC.
set -eu
API='' METADATA=http://169.254.169.254
# shellcheck source=/dev/null
[ ! -e /etc/swarmnet/cloud.env ] || . /etc/swarmnet/cloud.env

get() { curl --silent --show-error --fail --connect-timeout 2 --max-time 10 "$@"; }

# Credentials come by standard input, so that no process list shows them.
session=$(get --request PUT --header 'X-aws-ec2-metadata-token-ttl-seconds: 60' "$METADATA/latest/api/token")
metadata() { printf 'X-aws-ec2-metadata-token: %s\n' "$session" | get --header @- "$METADATA/latest/meta-data/$1"; }
own=$(metadata instance-id)
region=$(metadata placement/region)
role=$(metadata iam/security-credentials/)
credentials=$(metadata "iam/security-credentials/$role")
call() {
    printf %s "$credentials" |
        jq --raw-output '"user = \"\(.AccessKeyId):\(.SecretAccessKey)\"\nheader = \"X-Amz-Security-Token: \(.Token)\""' |
        get --config - --aws-sigv4 "aws:amz:$region:ec2" --data "Version=2016-11-15&$1" "${API:-https://ec2.$region.amazonaws.com}/"
}

answer=$(call "Action=DescribeAddresses&PublicIp.1=$1")
field() { printf %s "$answer" | sed -n "s,.*<$1>\(.*\)</$1>.*,\1,p"; }
[ "$(field instanceId)" != "$own" ] || exit 0
call "Action=AssociateAddress&AllocationId=$(field allocationId)&InstanceId=$own&AllowReassociation=true" >/dev/null
