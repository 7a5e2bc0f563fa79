#!/usr/bin/env bash
# Wrapper of rustc that builds test programs without optimization, which takes far longer than
# their tests. Libraries and the daemon are built as always.
# usage: RUSTC_WRAPPER=tests/quick-rustc.sh cargo test …, from tests/run.sh
#        UNOPTIMIZED=all: every crate that is not built yet
set -euo pipefail
[ "${UNOPTIMIZED:-}" != all ] || exec "$@" -C opt-level=0 -C debug-assertions=off
case " $* " in *" --test "*) ;; *) exec "$@" ;; esac
case $CARGO_CRATE_NAME in
    # The simulations of manager and agent need some optimization.
    swarmnet_manager | swarmnet_agent) exec "$@" -C opt-level=1 ;;
    # These programs must keep up with real traffic in emulated machines.
    host | attach | ipsec) exec "$@" ;;
    *) exec "$@" -C opt-level=0 ;;
esac
