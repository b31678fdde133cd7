# Prometheus alerting rules. None fires for a healthy cluster. Each states the effect on clients and what to do.
# Scrape each cluster as its own job, with a name that starts with "paxlock". Every alert has the label job,
# and the label namespace if the targets have it.
groups:
  - name: paxlock
    rules:
      - alert: PaxlockNodeDown
        # In a job with another name, a target counts as a node for a day after it last responded as one.
        expr: >
          up{job=~"paxlock.*"} == 0
          or (up == 0 and on (job, namespace, instance) last_over_time(paxlock_info[1d]))
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          action: "The cluster keeps working while a majority of each group's hosts is up. Restart the node. If its disk is lost, replace the node."

      - alert: PaxlockClusterDown
        # Targets that have disappeared, such as pending pods, count for a day.
        expr: >
          group by (job, namespace) (last_over_time(up{job=~"paxlock.*"}[1d]) or last_over_time(paxlock_info[1d]))
          unless on (job, namespace) (up == 1 or paxlock_info)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node of {{ $labels.job }} is responding, so clients probably cannot acquire locks"
          action: "Start the nodes. If they are running, check the scrape's network, password and CA. If the cluster was retired, silence this alert for a day."

      - alert: PaxlockGroupWithoutLeader
        expr: paxlock_group_leaderless == 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "Clients of {{ $labels.instance }} cannot acquire locks in group {{ $labels.group }} (CLUSTERDOWN)"
          action: "If all running nodes report this, a majority of the group's hosts is down: start the missing nodes. If only one reports it, check the network of that node."

      - alert: PaxlockReplicasDiverged
        expr: paxlock_group_mismatches > 0 or paxlock_group_quarantined == 1
        labels: { severity: critical }
        annotations:
          summary: "The replicas of group {{ $labels.group }} differ, as {{ $labels.instance }} reports: a lock may have had two owners"
          action: "Run paxlock status. Replace the node that it names, and keep that node's data directory. If no majority agrees, restore the cluster from its data directories."

      - alert: PaxlockWritesRefused
        expr: paxlock_group_refuses_writes == 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "Too few disks are writable: locks in group {{ $labels.group }} cannot be acquired or released (MISCONF)"
          action: "Free up space on the disks listed by PaxlockDiskFails. No restart is needed."

      - alert: PaxlockNodeDegraded
        expr: paxlock_degraded == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is much slower than the other nodes; the cause is: {{ $labels.cause }}"
          action: "The cluster works without this node, but would be slow if another one failed. paxlock status shows the measurement."

      - alert: PaxlockNodeUnstable
        expr: paxlock_repeated_outages > 2
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps losing contact with all other nodes"
          action: "Check the node's network, and whether its process or machine is being paused."

      - alert: PaxlockFrequentElections
        # A rolling restart causes two elections per group. The minimum ignores a node that is catching up on old ones.
        expr: min by (job, namespace, group) (increase(paxlock_group_ballots_total[10m])) > 6
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} had {{ $value | humanize }} elections in ten minutes, and each one pauses its requests"
          action: "Run paxlock status, which names a slow or unstable node. If it names none, give all nodes more CPU or raise the election timeout."

      - alert: PaxlockDiskFails
        expr: paxlock_disk_works == 0
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: "Disk writes are failing on {{ $labels.instance }}"
          action: "Check the node's log for the cause. Free up disk space, or replace the disk and the node."

      - alert: PaxlockDiskDamaged
        expr: paxlock_disk_damaged == 1 or increase(paxlock_disk_damaged_files_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A file in the data directory of {{ $labels.instance }} was found damaged"
          action: "Do not restart the node while paxlock status reports the damage. Replace the disk, and replace the node if the damage is not repaired."

      - alert: PaxlockMemoryFillsUp
        expr: paxlock_state_bytes / paxlock_state_bytes_max > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Keys and locks use {{ $value | humanizePercentage }} of the memory limit on {{ $labels.instance }}; at the limit, writes fail with OOM"
          action: "Look for keys without a TTL. Otherwise, give the nodes more memory, one node at a time. With placement, adding nodes also helps."

      - alert: PaxlockSlowDisk
        # The second condition ignores an idle node, whose average may consist of a single fsync.
        expr: >
          rate(paxlock_disk_commit_seconds_total[5m]) / rate(paxlock_disk_commits_total[5m]) > 0.05
          and increase(paxlock_disk_commit_seconds_total[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "An fsync takes {{ $value | humanizeDuration }} on {{ $labels.instance }}, which delays every write that needs this node for a majority"
          action: "Check whether other processes are using the disk."

      - alert: PaxlockNodeBehind
        # Compare with one minute ago: nodes are scraped at different times, and a busy cluster moves on in between.
        expr: >
          max by (job, namespace, group) (paxlock_group_applied_entries_total offset 1m)
          - on (job, namespace, group) group_right paxlock_group_applied_entries_total > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lags by one minute plus {{ $value }} log entries in group {{ $labels.group }}"
          action: "This node cannot take over promptly if another node fails. Check its CPU and network before you restart any other node."

      - alert: PaxlockLockStuck
        # The node reports a hold only after 45 seconds, so the rule needs no delay.
        expr: max by (job, namespace, tenant, db, pattern) (paxlock_pattern_stuck) == 1
        labels: { severity: warning }
        annotations:
          summary: "A lock of {{ $labels.pattern }}{{ if $labels.tenant }} in tenant {{ $labels.tenant }}{{ end }} is stuck, and keeps other clients waiting"
          action: "Run paxlock top, which names the lock and its holder. Make sure that the holder's work has stopped before you break the lock."

      - alert: PaxlockLockHot
        expr: max by (job, namespace, tenant, db, pattern) (paxlock_pattern_hot) == 1
        labels: { severity: warning }
        annotations:
          summary: "A lock of {{ $labels.pattern }}{{ if $labels.tenant }} in tenant {{ $labels.tenant }}{{ end }} is so busy that attempts keep failing"
          action: "Run paxlock top, which names the lock. Shorten the work under it, or use more specific locks."

      - alert: PaxlockLeaseTooShort
        expr: max by (job, namespace, tenant, db, pattern) (paxlock_pattern_lease_too_short) == 1
        labels: { severity: warning }
        annotations:
          summary: "The lease of {{ $labels.pattern }}{{ if $labels.tenant }} in tenant {{ $labels.tenant }}{{ end }} is too short for its work, which may run twice"
          action: "Run paxlock top --hour. Raise the lease above the longest hold, or renew it while the work runs."

      - alert: PaxlockLongWaits
        # One long wait leaves the metric after six minutes.
        expr: max by (job, namespace, tenant, db, pattern) (paxlock_pattern_wait_p99_seconds) > 30
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Requests for {{ $labels.pattern }}{{ if $labels.tenant }} in tenant {{ $labels.tenant }}{{ end }} wait for up to {{ $value | humanizeDuration }}"
          action: "Run paxlock top to find the locks and their holders. Shorten their work, or use more specific locks."

      - alert: PaxlockWaitsTimeOut
        expr: max by (job, namespace, tenant, db, pattern) (paxlock_pattern_timed_out_ratio) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests for {{ $labels.pattern }}{{ if $labels.tenant }} in tenant {{ $labels.tenant }}{{ end }} time out in the queue"
          action: "Run paxlock top to find the locks and their holders. Shorten their work, or raise the timeout."

      - alert: PaxlockDeadlocks
        expr: sum by (job, namespace) (increase(paxlock_deadlocks_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Requests have failed with DEADLOCK in the last ten minutes"
          action: "Run paxlock top for the patterns, and LOCK.DEADLOCKS for the owners. Take locks in a fixed order, or together with LOCK.ACQUIREALL."

      - alert: PaxlockTenantRequestSpike
        # Compares with the busiest quarter of an hour of the previous day, so that daily peaks raise no alert.
        expr: >
          max by (job, namespace, tenant) (avg_over_time(paxlock_tenant_used{resource="rate"}[2m])) > 100
          > 3 * max by (job, namespace, tenant) (quantile_over_time(0.99, paxlock_tenant_used{resource="rate"}[1d] offset 30m))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Tenant {{ $labels.tenant }} sends {{ $value | printf "%.0f" }} requests per second, over three times its usual peak'
          action: "Run paxlock top --tenant {{ $labels.tenant }} --sort refused, and look for a retry loop without a pause."

      - alert: PaxlockTenantNearLimit
        expr: >
          max by (job, namespace, tenant, resource) (avg_over_time(paxlock_tenant_used[2m]) / paxlock_tenant_limit) > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Tenant {{ $labels.tenant }} uses {{ $value | humanizePercentage }} of its {{ $labels.resource }} limit; at the limit, its requests fail with QUOTA"
          action: "Ask the tenant whether this usage is expected. If so, raise the limit: TENANT SET {{ $labels.tenant }} {{ $labels.resource }} NEW_LIMIT"

      - alert: PaxlockHistorySinkDown
        expr: paxlock_history_sink_up == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write to the history sink {{ $labels.sink }}; locks are not affected"
          action: "Read the error in INFO history. Repair the sink before --history-buffer is full."

      - alert: PaxlockHistoryLag
        expr: max by (job, namespace, sink) (paxlock_history_lag_seconds) > 120
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The history sink {{ $labels.sink }} is {{ $value | humanizeDuration }} behind"
          action: "Check the load of the database, and that all nodes have the same --history."

      - alert: PaxlockHistoryGap
        expr: max by (job, namespace, sink) (delta(paxlock_history_dropped_events[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The history sink {{ $labels.sink }} has a gap"
          action: "Repair the sink. To survive longer outages, raise --history-buffer or narrow --history-keys."

      - alert: PaxlockPeerLinkDown
        expr: count by (job, namespace, peer) (paxlock_peer_connected == 0 unless ignoring (reason) paxlock_peer_rejected == 1)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes have no link to node {{ $labels.peer }}"
          action: "If the node is running, check the network and its peer port. paxlock status shows the cause. If the node is gone for good, replace or remove it."

      - alert: PaxlockPeerRejected
        expr: paxlock_peer_rejected == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} and node {{ $labels.peer }} reject each other ({{ $labels.reason }})"
          action: "Run paxlock status, which names the setting or certificate to correct."

      - alert: PaxlockClusterIdsDiffer
        expr: count by (job, namespace) (count by (job, namespace, cluster) (paxlock_info)) > 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The nodes belong to {{ $value }} different clusters, whose locks do not exclude each other"
          action: "Compare the cluster label of paxlock_info, and keep clients away from the wrong nodes. After a split or a restore, scrape each cluster as its own job."

      - alert: PaxlockMembersDiffer
        expr: max by (job, namespace) (paxlock_members_checksum) != min by (job, namespace) (paxlock_members_checksum)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The nodes disagree about the members of the cluster"
          action: "Compare paxlock member list on all nodes. Stop nodes that have been removed, and reconnect nodes that have missed a change."

      - alert: PaxlockCertificateExpiring
        # Less than 14 days are left. A short-lived certificate counts only in the last quarter of its lifetime.
        expr: >
          paxlock_certificate_expiry_timestamp_seconds - time()
          < clamp_max(paxlock_certificate_lifetime_seconds / 4, 14 * 86400)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: "Replace the file that paxlock status names. No restart is needed. If you have replaced it already, the node's log says why it was not loaded."

      - alert: PaxlockCertificateExpired
        expr: paxlock_certificate_expiry_timestamp_seconds < time()
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has expired, so new connections that rely on it fail"
          action: "Replace the file that paxlock status names, or delete an unused authority from it. Do not restart nodes first: their open links still work."

      - alert: PaxlockAgentCannotLogIn
        expr: sum by (job, namespace) (paxlock_agents_login_failing) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} agents cannot log in, so their applications cannot connect or survive a node failure"
          action: "Run paxlock agents, and install the current password on the listed hosts."

      - alert: PaxlockAgentHasOneNode
        expr: sum by (job, namespace) (paxlock_agents_with_one_node) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} agents can use only one node, so their applications would fail with it"
          action: "Run paxlock agents, and check the addresses, firewall and CA file of the listed hosts."

      - alert: PaxlockConnectionsNearLimit
        expr: paxlock_connections / paxlock_connections_max > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxclients"
          action: "Look for leaked connections, or raise --maxclients and the open-file limit."

      - alert: PaxlockBackupTooOld
        # For hourly backups, of which one may fail. A new cluster gets the same time for its first backup.
        expr: >-
          time() - max by (job, namespace) (paxlock_last_backup_timestamp_seconds > 0) > 3 * 3600
          or max by (job, namespace) (paxlock_last_backup_timestamp_seconds) == 0
          and max by (job, namespace) (last_over_time(paxlock_last_backup_timestamp_seconds[1h] offset 3h))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ if $value }}The last backup is {{ $value | humanizeDuration }} old{{ else }}The cluster has never had a backup{{ end }}"
          action: "Check the job that runs paxlock backup."

      - alert: PaxlockRestoreIncomplete
        expr: max by (job, namespace) (paxlock_restore_incomplete) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Keys are not served, because a restore has not begun or not finished"
          action: "Run paxlock restore. Running it again completes an interrupted restore."

      - alert: PaxlockWriteHold
        expr: max by (job, namespace) (paxlock_write_hold_remaining_seconds) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Recovered keys return TRYAGAIN for another {{ $value | humanizeDuration }}"
          action: "Wait. The write freeze lets the leases that were lost expire, and ends by itself."

      - alert: PaxlockUpgradeUnconfirmed
        expr: max by (job, namespace) (paxlock_upgrade_held) == 1
        for: 3d
        labels: { severity: warning }
        annotations:
          summary: "An upgrade has been held for three days, so the new release's features are still off"
          action: "Run PAXOS.UPGRADE CONFIRM, or roll the upgrade back."
