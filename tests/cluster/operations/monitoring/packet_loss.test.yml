# For `promtool test rules`. Each node sends 600 probes a minute.
rule_files: [../../../../packaging/prometheus/swarmnet.rules.yml]
tests:
  - interval: 1m
    input_series:
      # 1 % for ten minutes
      - {series: 'swarmnet_peer_probes_answered_total{instance="a", peer="lossy"}', values: 0+594x20}
      - {series: 'swarmnet_peer_probes_lost_total{instance="a", peer="lossy"}', values: 0+6x10 60x9}
      - {series: 'swarmnet_peer_probes_answered_total{instance="a", peer="stray"}', values: 0+599x20}
      - {series: 'swarmnet_peer_probes_lost_total{instance="a", peer="stray"}', values: 0+1x20}
      - {series: 'swarmnet_peer_probes_answered_total{instance="a", peer="briefly"}', values: 0+600x20}
      - {series: 'swarmnet_peer_probes_lost_total{instance="a", peer="briefly"}', values: 0x4 100x15}
    alert_rule_test:
      - eval_time: 8m
        alertname: SwarmPacketLoss
        exp_alerts:
          - exp_labels: {instance: a, peer: lossy}
            exp_annotations:
              summary: 1% of the probes from a to lossy are lost. Run `swarmnet connectivity test` on a manager.
      - {eval_time: 13m, alertname: SwarmPacketLoss, exp_alerts: []}
