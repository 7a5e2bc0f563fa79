# A job that runs every night, once in the whole swarm. Stack files can have jobs since docker CLI 23.
#
#   docker stack deploy -c cron-job.yml nightly
#   docker service update --force nightly_report     # runs it now
version: "3.8"

services:
  report:
    image: alpine
    command: echo the report is done
    deploy:
      # A job's task ends when its work is done. With `global-job`, it runs on every node.
      mode: replicated-job
      # A failed task is tried three more times. Then `swarmnet status` names the failed run.
      restart_policy: {condition: on-failure, delay: 1m, max_attempts: 3}
      labels:
        # The fields are minute, hour, day, month and weekday. Runs never overlap.
        swarmnet.schedule: "${SCHEDULE:-30 2 * * *}"
        # Without a time zone, the schedule is in UTC.
        swarmnet.schedule.timezone: Europe/Berlin
