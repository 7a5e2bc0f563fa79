#!/usr/bin/env bash
# Wrapper of rustc that builds test programs without optimization, which takes far longer than
# their tests. Libraries and the daemon are built as always.
# usage: RUSTC_WRAPPER=tests/quick-rustc.sh cargo test …, from tests/all.sh
set -euo pipefail
case " $* " in *" --test "*) ;; *) exec "$@" ;; esac
case $CARGO_CRATE_NAME in
    # These programs need their speed: they simulate, judge times, or also run in emulated machines.
    swarmnet_manager | swarmnet_agent | swarmnet_proto | scale | host | attach | ipsec | packets) exec "$@" ;;
    *) exec "$@" -C opt-level=0 ;;
esac
