# Alert rules for Prometheus; docs/operations/alerts.md explains each rule. The packages install the manual in
# /usr/share/doc/atoll-server.
# critical: clients see errors, or one more fault can lose data. warning: handle the alert the same day.
# info: the state is normal for some applications.
groups:
- name: atoll
  rules:
  - alert: AtollNodeDown
    expr: up{job=~"atoll|atoll-stretched"} == 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.instance }} does not answer'
      action: 'Read the last lines of its log, and start the node. Replace the machine if it is gone for good. See
        docs/operations/alerts.md#atollnodedown.'

  - alert: AtollNotReady
    expr: atoll_ready == 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.instance }} is not ready for clients'
      action: 'Read the reason in the metric `atoll_health`, and start or repair the nodes that `atoll status` names. A
        node that is resyncing or returning becomes ready without help. See
        docs/operations/alerts.md#atollnotready.'

  - alert: AtollDiskFull
    expr: atoll_disk_full == 1
    labels: {severity: critical}
    annotations:
      summary: 'The disk of node {{ $labels.instance }} is full, and the node rejects writes'
      action: 'Enlarge the disk, add a node or delete data. See docs/operations/alerts.md#atolldiskfull.'

  - alert: AtollNoReserve
    expr: atoll_has_reserve == 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.instance }} has no disk space even for deletes'
      action: 'Remove the files that other programs have written to its disk, or enlarge the disk. See
        docs/operations/alerts.md#atollnoreserve.'

  # `atoll status` and the log warn at the same limits.
  - alert: AtollDiskFillsUp
    expr: atoll_disk_free_bytes / atoll_disk_bytes < 0.1 and atoll_disk_free_bytes < 20 * 2^30
    labels: {severity: warning}
    annotations:
      summary: 'The disk of node {{ $labels.instance }} has {{ $value | humanizePercentage }} of free space'
      action: 'Enlarge the disk or add a node before the node rejects writes. See docs/operations/alerts.md#atolldiskfillsup.'

  - alert: AtollClockOff
    expr: abs(atoll_clock_ahead_seconds) > 0.75
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: 'The clock of node {{ $labels.instance }} is off by {{ $value | humanizeDuration }}'
      action: 'Check NTP on that machine. A wrong clock shifts expiry times and changes which concurrent write wins. See
        docs/operations/alerts.md#atollclockoff.'

  - alert: AtollPeersSilent
    expr: atoll_peers_silent > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.instance }} receives nothing from {{ $value }} of the other nodes'
      action: 'Start the nodes that `atoll status` names, or repair the network path to them. See
        docs/operations/alerts.md#atollpeerssilent.'

  - alert: AtollHealingWaits
    expr: atoll_healing_waits{reason!="held"} == 1
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'The region of node {{ $labels.instance }} cannot repair its ring: {{ $labels.reason }}'
      action: 'Run `atoll status`, which says why re-replication waits and what to do. See
        docs/operations/alerts.md#atollhealingwaits.'

  - alert: AtollPeersUnreached
    expr: atoll_peers_unreached > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.instance }} cannot connect to {{ $value }} of the other nodes'
      action: 'The log line "no link to a peer" gives the reason. Start those nodes, or check addresses, firewalls and the
        MTU. See docs/operations/alerts.md#atollpeersunreached.'

  # The delay is long enough for a rolling upgrade to finish.
  - alert: AtollUpgradeUnfinished
    expr: atoll_awaits_upgrade_of > 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.instance }} refuses features until {{ $value }} of the other nodes run a newer version'
      action: 'Start or upgrade the nodes that `atoll status` names. See docs/operations/alerts.md#atollupgradeunfinished.'

  # A lag that stays high raises the alert, but a region that is catching up does not.
  - alert: AtollRegionBehind
    expr: atoll_region_behind_seconds > 60 and deriv(atoll_region_behind_seconds[5m]) > -0.1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.instance }} in region {{ $labels.from }} is {{ $value | humanizeDuration }} behind region
        {{ $labels.to }}'
      action: 'Repair the link between the two regions, or start the nodes of {{ $labels.to }}. If all nodes and links are
        up, `atoll status` says whether the link or the receiving region is too slow.
        See docs/operations/alerts.md#atollregionbehind.'

  # The number has to grow, because a healthy link can have many updates in flight.
  - alert: AtollRegionLags
    expr: atoll_region_lag_entries > 1000 and deriv(atoll_region_lag_entries[10m]) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'Region {{ $labels.to }} is missing {{ $value | humanize }} updates of node {{ $labels.instance }} in region
        {{ $labels.from }}, and the lag is growing'
      action: 'Repair the link between the two regions, or start the nodes of {{ $labels.to }}. If all nodes and links are
        up, `atoll status` says whether the link or the receiving region is too slow.
        See docs/operations/alerts.md#atollregionlags.'

  - alert: AtollWritesOnlyHere
    expr: atoll_only_here_seconds > 300
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.instance }} acknowledged writes {{ $value | humanizeDuration }} ago that no other region
        has'
      action: 'Restore the link to at least one other region. Until then, the disks of this region hold the only copies of
        those writes. See docs/operations/alerts.md#atollwritesonlyhere.'

  - alert: AtollOutboxFull
    expr: atoll_outbox_bytes / atoll_outbox_bytes_max > 0.7
    labels: {severity: warning}
    annotations:
      summary: 'The replication backlog of node {{ $labels.instance }} has reached {{ $value | humanizePercentage }} of
        outbox_bytes_max'
      action: 'Start the nodes that are down, or repair the link to their region. After the backlog overflows, those nodes
        need a slower anti-entropy sync. See docs/operations/alerts.md#atolloutboxfull.'

  - alert: AtollRepairStalled
    expr: atoll_repair_stalled_seconds > 600 or increase(atoll_repair_restarts_total[1d]) > 8
    labels: {severity: warning}
    annotations:
      summary: 'The repair of node {{ $labels.instance }} stands still, or begins again and again'
      action: 'Run `atoll status`, which names the cause. Until the repair ends, the data has fewer copies. See
        docs/operations/alerts.md#atollrepairstalled.'

  - alert: AtollRowsMended
    expr: increase(atoll_leaves_mended_total[1d]) > 0 or increase(atoll_partitions_lost_total[1d]) > 0
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.instance }} found corrupt data, and repaired it from other replicas'
      action: 'Check the disk and the RAM of that machine. Replace the disk if this happens again. See
        docs/operations/alerts.md#atollrowsmended.'

  - alert: AtollWritesLost
    expr: atoll_lost_writes > 0
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.instance }} reports that its region may have lost acknowledged writes'
      action: 'Stop the applications that rely on ids or locks. Then run `atoll status`, which prints the command
        that accepts the loss. See docs/operations/alerts.md#atollwriteslost.'

  - alert: AtollRowsMissing
    expr: atoll_leaves_missing > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.instance }} has corrupt data that no reachable replica can supply'
      action: 'Start the other replicas of the partitions that the log of the node names. Then check its disk. See
        docs/operations/alerts.md#atollrowsmissing.'

  - alert: AtollReplicasDiffer
    expr: atoll_partitions_differing > 0
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.instance }} has received the same updates as another node, but holds different data in
        {{ $value }} partitions'
      action: 'The replicas vote on a repair. If the alert lasts, start all nodes and repair the links between the regions.
        See docs/operations/alerts.md#atollreplicasdiffer.'

  - alert: AtollUpdatesMissing
    expr: atoll_partitions_lacking > 0
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.instance }} lacks updates that no node was sending, in {{ $value }} partitions'
      action: 'The node fetches the updates by itself. If the alert lasts, check that its disk has room. See
        docs/operations/alerts.md#atollupdatesmissing.'

  # A repair may be over before the next scrape.
  - alert: AtollDifferencesFound
    expr: increase(atoll_differences_found_total[1d]) > 0
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.instance }} has found lasting differences from other replicas'
      action: 'The log of the node names the partitions and the other nodes. Check the disks and RAM of these machines. See
        docs/operations/alerts.md#atolldifferencesfound.'

  - alert: AtollUnknownOutcomes
    expr: sum without (door, code) (rate(atoll_requests_total{outcome="unknown"}[5m])) > 0
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: 'Node {{ $labels.instance }} cannot tell the outcome of {{ $value | humanize }} requests per second'
      action: 'Nodes are crashing or stalling. Find them with `atoll status` and in the logs. See
        docs/operations/alerts.md#atollunknownoutcomes.'

  - alert: AtollBusy
    expr: rate(atoll_busy_total[5m]) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'Node {{ $labels.instance }} rejects {{ $value | humanize }} requests per second with BUSY'
      action: 'Reduce the load, spread the clients over all nodes of the region, or add nodes. See
        docs/operations/alerts.md#atollbusy.'

  # The label `key` is empty unless the user of Prometheus may read the key.
  - alert: AtollRaces
    expr: atoll_recent_races > 0
    labels: {severity: warning}
    annotations:
      summary: 'Regions have duplicated a {{ $labels.kind }} of the key
        {{ $labels.key | reReplaceAll "^$" "(unnamed)" }}'
      action: 'Use the key in one region, or move it to a stretched cluster. If the key is a cache entry, declare its
        database a cache. See docs/operations/alerts.md#atollraces.'

  - alert: AtollCacheOverLimit
    expr: atoll_cache_over_limit_seconds > 300
    labels: {severity: warning}
    annotations:
      summary: 'The cache in database {{ $labels.database }} stays above its limit on node {{ $labels.instance }}'
      action: 'Eviction needs a write quorum, so start the stopped nodes. If you have lowered the limit, wait for the
        cache to shrink. See docs/operations/alerts.md#atollcacheoverlimit.'

  - alert: AtollFencesDropped
    expr: increase(atoll_fences_dropped_total[1h]) > 0
    labels: {severity: warning}
    annotations:
      summary: 'Concurrent writes may undo deletes of node {{ $labels.instance }} in database {{ $labels.database }}'
      action: 'Reconnect any absent region, and give full disks or the cache more space. Then repeat the deletes that
        matter. See docs/operations/alerts.md#atollfencesdropped.'

  - alert: AtollConflictsOpen
    expr: (atoll_conflicts_open + atoll_conflicts_lost or atoll_conflicts_open) > 0
      and sum without (state, type, regions) (increase(atoll_conflicts_total[1h])) > 0
    for: 15m
    labels: {severity: info}
    annotations:
      summary: 'Node {{ $labels.instance }} has at least {{ $value }} open or lost conflicts'
      action: 'Review them with `atoll conflicts`. If several regions append to one string, use a list or a stream.
        See docs/operations/alerts.md#atollconflictsopen.'

  - alert: AtollCertificateEnds
    expr: atoll_certificate_ends_seconds > 0 and atoll_certificate_ends_seconds - time() < 14 * 86400
    labels: {severity: warning}
    annotations:
      summary: 'The TLS certificate of node {{ $labels.instance }} expires within 14 days'
      action: 'Replace the certificate file and the key file. The node reloads them without a restart. See
        docs/operations/alerts.md#atollcertificateends.'

  - alert: AtollBackupBehind
    expr: atoll_backups_behind > 0
    for: 30s
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.instance }} knows of a backup that is behind or has stopped'
      action: 'Run `atoll status`, which names the backup and its last error. See
        docs/operations/alerts.md#atollbackupbehind.'
  # `atoll backup --metrics-file` writes these series, and node_exporter serves them.
  - alert: AtollBackupOverdue
    expr: time() - atoll_backup_last_success_timestamp_seconds > atoll_backup_overdue_after_seconds
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'The backup to {{ $labels.target }} on {{ $labels.instance }} is overdue'
      action: 'Read the error with `journalctl -u atoll-backup`, and check that the timer is running. See
        docs/operations/alerts.md#atollbackupoverdue.'
  - alert: AtollBackupNotFollowing
    expr: time() - atoll_backup_restorable_timestamp_seconds > 120
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'The continuous backup to {{ $labels.target }} on {{ $labels.instance }} is not keeping up'
      action: 'Check that `atoll backup --follow` is running, and read its warnings. See
        docs/operations/alerts.md#atollbackupnotfollowing.'
