#!/bin/sh
# Program and health check of the tasks in the generated comparison. /record is a directory of the service.
# The program ends only by a signal, so that the results do not depend on the speed of the machine.

if [ "${1:-}" = check ]; then
    [ ! -e /first ] || exit 1
    # Each check costs a process of the engine, so the one after a success never returns.
    mkdir /passed || exec sleep 100000
    exit 0
fi

trap 'exit ${STOP_CODE:-143}' TERM
trap 'exit 0' USR1
trap 'exit 3' USR2
trap 'exec dd if=/dev/zero of=/dev/null bs=200M' HUP
# In slot 0 of a job, the template gives the id of the node, as for a global task.
[ "${SLOT:?}" != "${SLOT_ZERO:-}" ] || SLOT=0
# The failing health check fails in the first container of each slot and release.
if mkdir "/record/${RELEASE:?}-${SLOT:?}"; then
    : >/first
fi
echo "v$RELEASE" >>/record/starts
[ -z "${PORT:-}" ] || httpd -p "$PORT"
sleep 100000 &
wait
