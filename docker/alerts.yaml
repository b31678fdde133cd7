# For Prometheus: silent while a cluster is well. Each alert says what clients feel and what to do.
groups:
  - name: paxlock
    rules:
      - alert: PaxlockNodeDown
        expr: up{job="paxlock"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "The others go on while they are a majority. Start it again; if its disk is lost, replace it."

      - alert: PaxlockGroupWithoutLeader
        expr: paxlock_group_leaderless == 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "Clients of {{ $labels.instance }} can take no lock of group {{ $labels.group }} (CLUSTERDOWN)"
          action: "If all nodes say so, a majority is down: start nodes. If one says so, it is cut off: look at its network."

      - alert: PaxlockWritesRefused
        expr: paxlock_group_refuses_writes == 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "Too few disks take writes: no lock of group {{ $labels.group }} can be taken or freed (MISCONF)"
          action: "Make room on the disks that PaxlockDiskFails names. Nothing has to be restarted."

      - alert: PaxlockDiskFails
        expr: paxlock_disk_works == 0
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} takes no writes"
          action: "Its log has the reason. Make room, or replace the disk and the node."

      - alert: PaxlockMemoryFillsUp
        expr: paxlock_state_bytes / paxlock_state_bytes_max > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Keys and locks take {{ $value | humanizePercentage }} of what {{ $labels.instance }} has for them; beyond it clients get OOM"
          action: "Look for keys without a lease. Else give the nodes more memory, one after the other."

      - alert: PaxlockSlowDisk
        expr: >
          rate(paxlock_disk_commit_seconds_total[5m]) / rate(paxlock_disk_commits_total[5m]) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A flush takes {{ $value | humanizeDuration }} on {{ $labels.instance }}, and so does each lock that it has to confirm"
          action: "Look for whoever else uses the disk."

      - alert: PaxlockNodeBehind
        # Nodes are scraped at different moments, between which a busy cluster applies many entries.
        expr: >
          max by (group) (paxlock_group_applied_entries_total offset 1m)
          - on (group) group_right paxlock_group_applied_entries_total > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is a minute and {{ $value }} entries behind in group {{ $labels.group }}"
          action: "It is no help when another node fails. Look at its processor and its network before you restart any other."

      - alert: PaxlockTenantNearLimit
        expr: >
          max by (tenant, resource) (avg_over_time(paxlock_tenant_used[2m]) / paxlock_tenant_limit) > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Tenant {{ $labels.tenant }} uses {{ $value | humanizePercentage }} of its limit {{ $labels.resource }}; at the limit its clients get QUOTA"
          action: "Ask the team whether it needs so much. If so: TENANT SET {{ $labels.tenant }} {{ $labels.resource }} and a higher number."
