#!/bin/sh
# Starts PostgreSQL as its official image does: an empty data directory gets a new database first.
set -eu

[ "${1:-}" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
    mkdir -p /var/run/postgresql
    chown 999 /var/run/postgresql
    # The official image repairs owners and modes at each start. This one does not, so that a bad copy shows.
    [ -s "$PGDATA/PG_VERSION" ] || { mkdir -p "$PGDATA" && chown 999:999 "$PGDATA"; }
    exec /usr/bin/setpriv --reuid 999 --regid 999 --clear-groups "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb --no-sync --data-checksums --auth-local trust --auth-host scram-sha-256 --pwfile "$POSTGRES_PASSWORD_FILE"
    echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
fi
exec "$@" -c listen_addresses='*' -c jit=off
