groups:
  - name: shoal
    rules:
      - alert: ShoalNodeDown
        expr: min by (node, node_id) (shoal_node_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} is down, or cut off from other machines. See: shoal node ls"
      - alert: ShoalEngineLost
        expr: max by (node, node_id) (shoal_node_engine_lost) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The container engine of {{ $labels.node }} does not answer. See: shoal node ls"
      - alert: ShoalAgentUnreachable
        expr: up{job="shoal"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus can't reach the agent at {{ $labels.instance }}."
      - alert: ShoalServiceLacksTasks
        expr: max by (service) (shoal_service_desired_tasks - shoal_service_running_tasks) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} runs too few tasks. See: shoal service ps {{ $labels.service }}"
      - alert: ShoalServiceDoesNotStayUp
        expr: max by (service) (shoal_service_failing) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} keeps failing. See: shoal service ps {{ $labels.service }}"
      - alert: ShoalTasksPending
        expr: max by (service) (shoal_service_pending_tasks) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No machine can run a task of {{ $labels.service }}. See: shoal why {{ $labels.service }}"
      - alert: ShoalClientsReachNoTask
        expr: sum by (service) (increase(shoal_balancer_failures_total[5m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.service }} reach no task. See: shoal service traffic"
      - alert: ShoalDiskNearlyFull
        expr: shoal_disk_free_bytes / shoal_disk_size_bytes < 0.1 and shoal_disk_free_bytes < 10 * 2^30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk with {{ $labels.path }} on {{ $labels.instance }} is over 90 % full."
  - name: shoal-data
    rules:
      - alert: ShoalCopiesFailing
        expr: max by (service) (shoal_volume_copies_failing) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Copies of {{ $labels.service }} fail or are damaged. See: shoal volume ls"
      - alert: ShoalTooFewCopies
        expr: max by (service) (shoal_volume_wanted_copies - shoal_volume_good_copies) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} has too few good copies. See: shoal volume ls"
      - alert: ShoalCopiesLag
        expr: max by (service) (shoal_volume_copy_lag_seconds) > 3600
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The newest copy of {{ $labels.service }} lacks over an hour of changes."
      - alert: ShoalSiteBroken
        expr: max by (url) (shoal_site_up) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.url }} is broken. See: shoal site ls"
      - alert: ShoalCertificateExpires
        expr: max by (url) (shoal_site_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.url }} ends within a week."
      - alert: ShoalAddressNotHeld
        expr: max by (address, zone) (shoal_address_holders) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No machine holds {{ $labels.address }}. See: shoal address ls"
      - alert: ShoalBackupsFailing
        expr: max(shoal_backups_failing) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Backups fail, are overdue or are damaged. See: shoal backup schedule"
      - alert: ShoalVolumeNotProtected
        expr: max by (volume) (shoal_volume_protected) == 0
        for: 2d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.volume }} has no copy and no backup. See: shoal volume ls"
      - alert: ShoalDataRestored
        expr: time() - max by (service) (shoal_data_restored_timestamp_seconds) < 3600
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} was restored from a snapshot, and lacks later writes."
