# Alert rules for Prometheus. `swarmnet status` on any node says more about each of them.
# An alert stays silent while its finding is acknowledged with swarmnet.status.ignore.
groups:
  - name: swarmnet
    rules:
      - alert: SwarmHasNoLeader
        expr: max(swarmnet_has_leader) == 0
        for: 1m
        annotations:
          summary: The managers of the swarm have no leader. Containers keep running, but nothing can be changed.
      - alert: SwarmServerDown
        expr: >
          max(swarm_manager_nodes{state="down"}) > 0
          unless on () swarmnet_findings{severity="acknowledged", code=~"node-down|node-left"}
        for: 2m
        annotations:
          summary: The managers have lost contact with {{ $value }} node(s).
      - alert: SwarmServerAlone
        expr: swarmnet_session_up == 0
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} cannot reach a manager."
      - alert: SwarmEngineAway
        expr: >
          swarmnet_engine_up == 0
          unless on () swarmnet_findings{severity="acknowledged", code="engine-down"}
        for: 1m
        annotations:
          summary: The Docker Engine of {{ $labels.instance }} does not respond.
      - alert: SwarmNetworkBehind
        expr: >
          swarmnet_told_generation > swarmnet_applied_generation
          unless on () swarmnet_findings{severity="acknowledged", code="network-out-of-sync"}
        for: 2m
        annotations:
          summary: The network of {{ $labels.instance }} is out of sync (swarmnet debug verify).
      # The threshold leaves a margin for chance at 1 %. The short window is shorter than `for`, so the loss must last.
      - alert: SwarmPacketLoss
        expr: >
          rate(swarmnet_peer_probes_lost_total[5m])
          / (rate(swarmnet_peer_probes_lost_total[5m]) + rate(swarmnet_peer_probes_answered_total[5m])) > 0.007
          and increase(swarmnet_peer_probes_lost_total[5m]) >= 5
          and increase(swarmnet_peer_probes_lost_total[2m]) > 0
          unless on () swarmnet_findings{severity="acknowledged", code="path-broken"}
        for: 3m
        annotations:
          summary: "{{ $value | humanizePercentage }} of the probes from {{ $labels.instance }} to {{ $labels.peer }} are lost. Run `swarmnet connectivity test` on a manager."
      - alert: SwarmServiceRefuses
        expr: >
          sum by (service) (rate(swarmnet_service_refused_total[2m])) > 0
          unless on (service) swarmnet_findings{severity="acknowledged", code=~"tasks-failing|restarts-ended|exits-immediately|service-exited|no-eligible-node|volume-unavailable"}
          unless on () swarmnet_findings{severity="acknowledged", code="stopped-service-called"}
        for: 2m
        annotations:
          summary: "Service {{ $labels.service }} receives traffic, but has no available task."
      - alert: SwarmTableNearlyFull
        expr: >
          swarmnet_table_fill_ratio > 0.8
          unless on () swarmnet_findings{severity="acknowledged", code="table-nearly-full"}
        for: 10m
        annotations:
          summary: "The table of {{ $labels.table }} on {{ $labels.instance }} is nearly full."
      - alert: SwarmTasksWait
        expr: >
          max(swarm_manager_tasks_total{state="pending"}) > 0
          unless on () (
            swarmnet_findings{severity="acknowledged", code=~"tasks-failing|volume-unavailable|no-successor|job-failed|scheduled-run-failed"}
            unless on () swarmnet_findings{severity!="acknowledged", code=~"tasks-failing|volume-unavailable|no-successor|job-failed|scheduled-run-failed"}
          )
        for: 5m
        annotations:
          summary: "{{ $value }} task(s) cannot be scheduled."
      - alert: SwarmFault
        expr: sum(swarmnet_alerts{severity="fault"}) > (sum(swarmnet_service_alerts{severity="fault"}) or vector(0))
        for: 1m
        annotations:
          summary: A node or the network has a fault. Run `swarmnet status` on a manager.
      - alert: SwarmServiceFault
        expr: max by (service) (swarmnet_service_alerts{severity="fault"}) > 0
        for: 1m
        annotations:
          summary: "Service {{ $labels.service }} does not work. Run `swarmnet status` on a manager."
      - alert: SwarmServiceRestarts
        expr: >
          max by (service) (increase(swarmnet_service_restarts_total[5m])) >= 3
          and on (service) swarmnet_service_alerts
        for: 1m
        annotations:
          summary: "Tasks of service {{ $labels.service }} fail repeatedly."
      - alert: SwarmServiceLacksTasks
        expr: >
          max by (service) (swarmnet_service_tasks{state="running"})
          < max by (service) (swarmnet_service_tasks{state="desired"})
          and on (service) swarmnet_service_alerts
        for: 5m
        annotations:
          summary: "Service {{ $labels.service }} runs only {{ $value }} task(s)."
      - alert: SwarmJobFailed
        expr: >
          max by (service) (swarmnet_job_failed) == 1
          unless on (service) swarmnet_findings{severity="acknowledged", code=~"job-failed|scheduled-run-failed"}
        for: 1m
        annotations:
          summary: "The last run of job {{ $labels.service }} has failed. See `swarmnet jobs`."
      - alert: SwarmJobOverdue
        expr: max by (service) (swarmnet_findings{code="job-overdue", severity="risk"}) > 0
        for: 5m
        annotations:
          summary: "Job {{ $labels.service }} is still running, and misses its next runs."
