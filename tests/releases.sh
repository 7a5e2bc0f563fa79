# shellcheck shell=bash disable=SC2034
# The commits of the earlier releases, from which the cases `mixed_versions…` upgrade.

declare -A RELEASES=(
    [0.4]=79bc6e3cf7fd5b7db99ea40d86c3285b7cb5f189
    [0.3]=862a0cef482cd47815cba438e049c753b9639516
    [middle-0.3]=6fca32356605fbab173b67b455b12f964844b26c
    [early-0.3]=e6861bede7c972b8feec21e565819ae5e69b9e3e
    [0.2]=14861731134ea9fc97447ac24ea31c0b81f23960
)
RELEASES[last]=${RELEASES[0.4]}
