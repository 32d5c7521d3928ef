# For `promtool test rules`: a cluster is healthy for 15 minutes, and then has every problem at once.
# In promtool's notation, A+0x15 means "start at A, then add 0 fifteen times", so the value stays at A for 15 minutes.
rule_files: [../../deploy/prometheus/swarm.rules.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'swarm_raft_has_leader', values: 1+0x15 0+0x15 }
      - { series: 'swarm_raft_members{state="reachable"}', values: 4+0x15 3+0x15 }
      - { series: 'swarm_raft_members{state="unreachable"}', values: 1+0x15 2+0x15 }
      - { series: 'swarm_manager_nodes{state="down"}', values: 0+0x15 1+0x15 }
      - { series: 'swarm_alert{id="1",kind="node",title="n3 is down"}', values: _x16 1+0x15 }
      - { series: 'swarm_node_locked', values: 0+0x15 1+0x15 }
      - { series: 'swarm_service_replicas{service="web",kind="desired"}', values: 3+0x15 3+0x15 }
      - { series: 'swarm_service_replicas{service="web",kind="running"}', values: 3+0x15 2+0x15 }
      - { series: 'swarm_service_update_paused{service="web"}', values: 0+0x15 1+0x15 }
      - { series: 'swarm_raft_log_unwritable', values: 0+0x15 1+0x15 }
      - { series: 'swarm_store_diverged', values: 0+0x15 1+0x15 }
      - { series: 'swarm_backup_timestamp_seconds', values: -86400+0x15 -180000+0x15 }
      - { series: 'swarm_certificate_expiry_timestamp_seconds', values: 1600000+0x15 1200000+0x15 }
      - { series: 'swarm_volume_usable{volume="db"}', values: 1+0x15 0+0x15 }
      - { series: 'swarm_volume_backup_due_timestamp_seconds{volume="db"}', values: -2000+0x15 -2000+0x15 }
      - { series: 'swarm_volume_standby_due_timestamp_seconds{volume="db"}', values: 200+60x15 1100+0x15 }
      - { series: 'swarm_volume_sync_due_timestamp_seconds{volume="db"}', values: 200+60x15 1100+0x15 }
      - { series: 'swarm_disk_free_ratio', values: 0.2+0x15 0.05+0x15 }
      - { series: 'swarm_webhooks_failing', values: 0+0x15 1+0x15 }
      - { series: 'swarm_http_node_up{node="n1"}', values: 1+0x15 0+0x15 }
      - { series: 'swarm_http_certificate_start_timestamp_seconds{host="a"}', values: -600000+0x15 -800000+0x15 }
      - { series: 'swarm_http_certificate_expiry_timestamp_seconds{host="a"}', values: 400000+0x15 200000+0x15 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 15m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="SwarmNoLeader"}', value: 1 }
          - { labels: '{alertname="SwarmQuorumAtRisk"}', value: 1 }
          - { labels: '{alertname="SwarmNodeDown"}', value: 1 }
          - { labels: '{alertname="SwarmNeedsAttention"}', value: 1 }
          - { labels: '{alertname="SwarmNodeLocked"}', value: 1 }
          - { labels: '{alertname="SwarmReplicasMissing"}', value: 1 }
          - { labels: '{alertname="SwarmUpdatePaused"}', value: 1 }
          - { labels: '{alertname="SwarmRaftLogUnwritable"}', value: 1 }
          - { labels: '{alertname="SwarmManagersDiverged"}', value: 1 }
          - { labels: '{alertname="SwarmBackupOld"}', value: 1 }
          - { labels: '{alertname="SwarmCertificateExpiring"}', value: 1 }
          - { labels: '{alertname="SwarmVolumeUnusable"}', value: 1 }
          - { labels: '{alertname="SwarmVolumeBackupMissed"}', value: 1 }
          - { labels: '{alertname="SwarmVolumeStandbyOld"}', value: 1 }
          - { labels: '{alertname="SwarmVolumeOnOneDisk"}', value: 1 }
          - { labels: '{alertname="SwarmDiskLow"}', value: 1 }
          - { labels: '{alertname="SwarmWebhookFailing"}', value: 1 }
          - { labels: '{alertname="SwarmHttpCertificateNeeded"}', value: 1 }
          - { labels: '{alertname="SwarmHttpNodeFailing"}', value: 1 }
