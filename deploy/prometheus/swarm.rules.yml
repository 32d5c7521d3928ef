# Alert rules for Prometheus. Each cluster needs a scrape job of its own.
# Some metrics come only from the leader, so their "instance" label changes when a new leader is elected. The rules drop
# that label with "max by (job)"; otherwise, an election would reset the alerts.
groups:
  - name: swarm
    rules:
      - alert: SwarmNoLeader
        expr: max by (job) (swarm_raft_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The cluster has no leader. Start any managers that are down, or run "swarmctl cluster recover".
      # Fires when a manager is unreachable and the quorum would not survive the loss of another.
      - alert: SwarmQuorumAtRisk
        expr: >
          max by (job) (swarm_raft_members{state="unreachable"} > 0) + 2
          >= max by (job) (swarm_raft_members{state="reachable"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A manager is unreachable, and losing another would break the quorum. Run "swarmctl node ls".
      # Everything that "swarmctl status" lists. Use either this rule or the more specific ones, to be told only once.
      - alert: SwarmNeedsAttention
        expr: max by (job, title) (swarm_alert) == 1
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.title }}. Run "swarmctl status".'
      - alert: SwarmNodeDown
        expr: max by (job) (swarm_manager_nodes{state="down"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A node is down. Run "swarmctl node ls".
      - alert: SwarmNodeLocked
        expr: swarm_node_locked == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The manager {{ $labels.instance }} is locked. Run "swarmctl unlock" on its host.
      - alert: SwarmReplicasMissing
        expr: >
          max by (job, service) (swarm_service_replicas{kind="running"})
          < max by (job, service) (swarm_service_replicas{kind="desired"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A service has too few replicas. Run "swarmctl explain {{ $labels.service }}".
      - alert: SwarmUpdatePaused
        expr: max by (job, service) (swarm_service_update_paused) == 1
        labels: { severity: warning }
        annotations:
          summary: The update of {{ $labels.service }} is paused. Update the service again, or roll it back.
      - alert: SwarmRaftLogUnwritable
        expr: swarm_raft_log_unwritable == 1
        labels: { severity: critical }
        annotations:
          summary: The manager {{ $labels.instance }} can't write its Raft log. Check its disk.
      - alert: SwarmManagersDiverged
        expr: max by (job) (swarm_store_diverged) > 0
        labels: { severity: critical }
        annotations:
          summary: A manager's state differs from the leader's. Run "swarmctl events".
      - alert: SwarmBackupOld
        expr: time() - max by (job) (swarm_backup_timestamp_seconds) > 2 * 86400
        labels: { severity: warning }
        annotations:
          summary: The cluster has not been backed up for two days. Run "swarmctl cluster backup".
      - alert: SwarmVolumeUnusable
        expr: max by (job, volume) (swarm_volume_usable) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The node of {{ $labels.volume }} does not have its newest data. Run "swarmctl status".
      - alert: SwarmVolumeBackupMissed
        expr: time() - max by (job, volume) (swarm_volume_backup_due_timestamp_seconds) > 3600
        labels: { severity: warning }
        annotations:
          summary: A scheduled backup of {{ $labels.volume }} has not succeeded. Run "swarmctl status".
      - alert: SwarmVolumeStandbyOld
        expr: time() > max by (job, volume) (swarm_volume_standby_due_timestamp_seconds)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The standby of {{ $labels.volume }} is missing or too old. Run "swarmctl status".
      # The due time allows for a first copy that is making progress.
      - alert: SwarmVolumeOnOneDisk
        expr: time() > max by (job, volume) (swarm_volume_sync_due_timestamp_seconds)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The synchronous standby of {{ $labels.volume }} is not in sync. Run "swarmctl status".
      # Certificates are normally renewed with at least 20% of their lifetime left. If the lifetime (--cert-expiry) is
      # under 70 days, lower the 14-day threshold to avoid false alarms.
      - alert: SwarmCertificateExpiring
        expr: swarm_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} has not been renewed. See the agent's log on that node.
      # A route's certificate is renewed with a third of its lifetime left. Both times are 0 if there is none.
      - alert: SwarmHttpCertificateNeeded
        expr: >-
          swarm_http_certificate_expiry_timestamp_seconds - time() <
          (swarm_http_certificate_expiry_timestamp_seconds - swarm_http_certificate_start_timestamp_seconds) / 4
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.host }} is missing or expires soon. Run "swarmctl http ls".
      - alert: SwarmHttpNodeFailing
        expr: swarm_http_node_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} does not answer for the routes. Run "swarmctl http ls".
      - alert: SwarmDiskLow
        expr: swarm_disk_free_ratio < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk on {{ $labels.instance }} is over 90% full.
      - alert: SwarmWebhookFailing
        expr: max by (job) (swarm_webhooks_failing) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A webhook is not accepting events. See the log on the leader.
