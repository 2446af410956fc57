# Series of nodes for `promtool test rules`. Each instance is named after the alert that it has to raise.
rule_files: [../../tools/alerts.yml]
evaluation_interval: 30s
tests:
- name: all is well
  interval: 30s
  input_series:
  - {series: 'up{job="atoll",instance="well"}', values: '1x240'}
  - {series: 'atoll_recent_races{instance="well"}', values: '0x240'}
  - {series: 'atoll_conflicts_open{instance="well"}', values: '3x240'}  # These conflicts are old.
  - {series: 'atoll_conflicts_lost{instance="well"}', values: '3x240'}
  - {series: 'atoll_conflicts_total{instance="well",state="open"}', values: '3x240'}
  - {series: 'atoll_ready{instance="well"}', values: '1x240'}
  - {series: 'atoll_disk_full{instance="well"}', values: '0x240'}
  - {series: 'atoll_has_reserve{instance="well"}', values: '1 0 1x238'}  # a checkpoint
  - {series: 'atoll_disk_bytes{instance="well"}', values: '100000000000x240'}
  - {series: 'atoll_disk_free_bytes{instance="well"}', values: '15000000000x240'}
  - {series: 'atoll_disk_bytes{instance="large"}', values: '10000000000000x240'}
  - {series: 'atoll_disk_free_bytes{instance="large"}', values: '900000000000x240'}
  - {series: 'atoll_disk_bytes{instance="unknown"}', values: '0x240'}
  - {series: 'atoll_disk_free_bytes{instance="unknown"}', values: '0x240'}
  - {series: 'atoll_clock_ahead_seconds{instance="well"}', values: '-0.1x240'}
  - {series: 'atoll_peers_silent{instance="well"}', values: '0 1 1 0x237'}  # a restart
  - {series: 'atoll_healing_waits{instance="well",reason="held"}', values: '1x240'}
  - {series: 'atoll_peers_unreached{instance="well"}', values: '0 1 1 0x237'}
  - {series: 'atoll_awaits_upgrade_of{instance="well"}', values: '5x20 0x219'}  # an upgrade
  - {series: 'atoll_region_behind_seconds{instance="well",from="eu",to="us"}', values: '0 1 0.5 120 90 60 30 0x233'}
  - {series: 'atoll_region_behind_seconds{instance="catches up",from="eu",to="us"}', values: '3000-20x149 0x90'}
  - {series: 'atoll_region_lag_entries{instance="well",from="eu",to="us"}', values: '900 2000 1500 1000x237'}
  - {series: 'atoll_region_lag_entries{instance="writes much",from="eu",to="us"}', values: '5000x240'}
  - {series: 'atoll_only_here_seconds{instance="well"}', values: '0.2x240'}
  - {series: 'atoll_outbox_bytes{instance="well"}', values: '100000000x240'}
  - {series: 'atoll_outbox_bytes_max{instance="well"}', values: '1073741824x240'}
  - {series: 'atoll_repair_stalled_seconds{instance="well"}', values: '0 60 120 0x237'}
  - {series: 'atoll_repair_restarts_total{instance="well"}', values: '0x100 2x140'}
  - {series: 'atoll_leaves_mended_total{instance="well"}', values: '3x240'}
  - {series: 'atoll_partitions_lost_total{instance="well"}', values: '3x240'}
  - {series: 'atoll_leaves_missing{instance="well"}', values: '0 7 0x238'}
  - {series: 'atoll_partitions_differing{instance="well"}', values: '0x240'}
  - {series: 'atoll_partitions_lacking{instance="well"}', values: '0x240'}
  - {series: 'atoll_differences_found_total{instance="well"}', values: '0x240'}
  - {series: 'atoll_requests_total{instance="well",door="resp",outcome="done",code="ok"}', values: '0+1000x240'}
  - {series: 'atoll_requests_total{instance="well",door="resp",outcome="unknown",code="timeout"}', values: '4 4 9x238'}
  - {series: 'atoll_busy_total{instance="well"}', values: '4 4 9x238'}
  - {series: 'atoll_certificate_ends_seconds{instance="well"}', values: '2000000x240'}
  - {series: 'atoll_certificate_ends_seconds{instance="unencrypted"}', values: '0x240'}
  - {series: 'atoll_backup_last_success_timestamp_seconds{instance="well"}', values: '0x119 3600x120'}
  - {series: 'atoll_backup_overdue_after_seconds{instance="well"}', values: '4000x240'}
  - {series: 'atoll_backup_restorable_timestamp_seconds{instance="well"}', values: '0+30x240'}
  promql_expr_test:
  - {expr: 'sum_over_time(ALERTS{alertstate="firing"}[2h])', eval_time: 2h, exp_samples: []}

- name: each alert is raised
  interval: 30s
  input_series:
  - {series: 'up{job="atoll",instance="AtollNodeDown"}', values: '0x90'}
  - {series: 'atoll_ready{instance="AtollNotReady"}', values: '0x90'}
  - {series: 'atoll_disk_full{instance="AtollDiskFull"}', values: '1x90'}
  - {series: 'atoll_has_reserve{instance="AtollNoReserve"}', values: '0x90'}
  - {series: 'atoll_disk_bytes{instance="AtollDiskFillsUp"}', values: '100000000000x90'}
  - {series: 'atoll_disk_free_bytes{instance="AtollDiskFillsUp"}', values: '9000000000x90'}
  - {series: 'atoll_clock_ahead_seconds{instance="AtollClockOff"}', values: '-11x90'}
  - {series: 'atoll_peers_silent{instance="AtollPeersSilent"}', values: '1x90'}
  - {series: 'atoll_healing_waits{instance="AtollHealingWaits",reason="disk_space"}', values: '1x90'}
  - {series: 'atoll_peers_unreached{instance="AtollPeersUnreached"}', values: '1x90'}
  - {series: 'atoll_awaits_upgrade_of{instance="AtollUpgradeUnfinished"}', values: '1x90'}
  - {series: 'atoll_region_behind_seconds{instance="AtollRegionBehind",from="eu",to="us"}', values: '0+30x90'}
  - {series: 'atoll_region_behind_seconds{instance="AtollRegionBehind, steadily",from="eu",to="us"}', values: '200x90'}
  - {series: 'atoll_region_lag_entries{instance="AtollRegionLags",from="eu",to="us"}', values: '0+100x90'}
  - {series: 'atoll_only_here_seconds{instance="AtollWritesOnlyHere"}', values: '301+30x90'}
  - {series: 'atoll_outbox_bytes{instance="AtollOutboxFull"}', values: '800000000x90'}
  - {series: 'atoll_outbox_bytes_max{instance="AtollOutboxFull"}', values: '1073741824x90'}
  - {series: 'atoll_repair_stalled_seconds{instance="AtollRepairStalled"}', values: '0+60x90'}
  - {series: 'atoll_repair_restarts_total{instance="AtollRepairStalled, restarts"}', values: '0+1x90'}
  - {series: 'atoll_leaves_mended_total{instance="AtollRowsMended"}', values: '0 1x89'}
  - {series: 'atoll_partitions_lost_total{instance="AtollRowsMended, whole partitions"}', values: '0 1x89'}
  - {series: 'atoll_lost_writes{instance="AtollWritesLost"}', values: '0x30 1x59'}
  - {series: 'atoll_leaves_missing{instance="AtollRowsMissing"}', values: '1x90'}
  - {series: 'atoll_partitions_differing{instance="AtollReplicasDiffer"}', values: '1x90'}
  - {series: 'atoll_partitions_lacking{instance="AtollUpdatesMissing"}', values: '1x90'}
  - {series: 'atoll_differences_found_total{instance="AtollDifferencesFound"}', values: '0 1x89'}
  - {series: 'atoll_requests_total{instance="AtollUnknownOutcomes",outcome="unknown"}', values: '0+1x90'}
  - {series: 'atoll_cache_over_limit_seconds{instance="AtollCacheOverLimit",database="0"}', values: '0+60x90'}
  - {series: 'atoll_fences_dropped_total{instance="AtollFencesDropped",database="0"}', values: '0+1x90'}
  - {series: 'atoll_recent_races{instance="AtollRaces",kind="pop",key="jobs"}', values: '0 1x89'}
  - {series: 'atoll_conflicts_open{instance="AtollConflictsOpen, lost"}', values: '0x90'}
  - {series: 'atoll_conflicts_lost{instance="AtollConflictsOpen, lost"}', values: '0 1x89'}
  - {series: 'atoll_conflicts_total{instance="AtollConflictsOpen, lost",state="lost"}', values: '0 1x89'}
  - {series: 'atoll_conflicts_open{instance="AtollConflictsOpen"}', values: '0 1x89'}
  - {series: 'atoll_conflicts_total{instance="AtollConflictsOpen",state="open"}', values: '0 1x89'}
  - {series: 'atoll_busy_total{instance="AtollBusy"}', values: '0+1x90'}
  - {series: 'atoll_certificate_ends_seconds{instance="AtollCertificateEnds"}', values: '90000x90'}
  - {series: 'atoll_backups_behind{instance="AtollBackupBehind"}', values: '1x90'}
  - {series: 'atoll_backup_last_success_timestamp_seconds{instance="AtollBackupOverdue"}', values: '60x90'}
  - {series: 'atoll_backup_overdue_after_seconds{instance="AtollBackupOverdue"}', values: '900x90'}
  - {series: 'atoll_backup_restorable_timestamp_seconds{instance="AtollBackupNotFollowing"}', values: '60x90'}
  promql_expr_test:
  - expr: group by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 0m
    exp_samples:
    - {value: 1, labels: '{alertname="AtollDiskFull",instance="AtollDiskFull"}'}
    - {value: 1, labels: '{alertname="AtollDiskFillsUp",instance="AtollDiskFillsUp"}'}
    - {value: 1, labels: '{alertname="AtollWritesOnlyHere",instance="AtollWritesOnlyHere"}'}
    - {value: 1, labels: '{alertname="AtollOutboxFull",instance="AtollOutboxFull"}'}
    - {value: 1, labels: '{alertname="AtollReplicasDiffer",instance="AtollReplicasDiffer"}'}
    - {value: 1, labels: '{alertname="AtollUpdatesMissing",instance="AtollUpdatesMissing"}'}
    - {value: 1, labels: '{alertname="AtollCertificateEnds",instance="AtollCertificateEnds"}'}
  - expr: group by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 40m
    exp_samples:
    - {value: 1, labels: '{alertname="AtollNodeDown",instance="AtollNodeDown"}'}
    - {value: 1, labels: '{alertname="AtollNotReady",instance="AtollNotReady"}'}
    - {value: 1, labels: '{alertname="AtollDiskFull",instance="AtollDiskFull"}'}
    - {value: 1, labels: '{alertname="AtollNoReserve",instance="AtollNoReserve"}'}
    - {value: 1, labels: '{alertname="AtollDiskFillsUp",instance="AtollDiskFillsUp"}'}
    - {value: 1, labels: '{alertname="AtollClockOff",instance="AtollClockOff"}'}
    - {value: 1, labels: '{alertname="AtollPeersSilent",instance="AtollPeersSilent"}'}
    - {value: 1, labels: '{alertname="AtollHealingWaits",instance="AtollHealingWaits"}'}
    - {value: 1, labels: '{alertname="AtollPeersUnreached",instance="AtollPeersUnreached"}'}
    - {value: 1, labels: '{alertname="AtollUpgradeUnfinished",instance="AtollUpgradeUnfinished"}'}
    - {value: 1, labels: '{alertname="AtollRegionBehind",instance="AtollRegionBehind"}'}
    - {value: 1, labels: '{alertname="AtollRegionBehind",instance="AtollRegionBehind, steadily"}'}
    - {value: 1, labels: '{alertname="AtollRegionLags",instance="AtollRegionLags"}'}
    - {value: 1, labels: '{alertname="AtollWritesOnlyHere",instance="AtollWritesOnlyHere"}'}
    - {value: 1, labels: '{alertname="AtollOutboxFull",instance="AtollOutboxFull"}'}
    - {value: 1, labels: '{alertname="AtollRepairStalled",instance="AtollRepairStalled"}'}
    - {value: 1, labels: '{alertname="AtollRepairStalled",instance="AtollRepairStalled, restarts"}'}
    - {value: 1, labels: '{alertname="AtollRowsMended",instance="AtollRowsMended"}'}
    - {value: 1, labels: '{alertname="AtollRowsMended",instance="AtollRowsMended, whole partitions"}'}
    - {value: 1, labels: '{alertname="AtollWritesLost",instance="AtollWritesLost"}'}
    - {value: 1, labels: '{alertname="AtollRowsMissing",instance="AtollRowsMissing"}'}
    - {value: 1, labels: '{alertname="AtollReplicasDiffer",instance="AtollReplicasDiffer"}'}
    - {value: 1, labels: '{alertname="AtollUpdatesMissing",instance="AtollUpdatesMissing"}'}
    - {value: 1, labels: '{alertname="AtollDifferencesFound",instance="AtollDifferencesFound"}'}
    - {value: 1, labels: '{alertname="AtollUnknownOutcomes",instance="AtollUnknownOutcomes"}'}
    - {value: 1, labels: '{alertname="AtollCacheOverLimit",instance="AtollCacheOverLimit"}'}
    - {value: 1, labels: '{alertname="AtollFencesDropped",instance="AtollFencesDropped"}'}
    - {value: 1, labels: '{alertname="AtollRaces",instance="AtollRaces"}'}
    - {value: 1, labels: '{alertname="AtollConflictsOpen",instance="AtollConflictsOpen"}'}
    - {value: 1, labels: '{alertname="AtollConflictsOpen",instance="AtollConflictsOpen, lost"}'}
    - {value: 1, labels: '{alertname="AtollBusy",instance="AtollBusy"}'}
    - {value: 1, labels: '{alertname="AtollCertificateEnds",instance="AtollCertificateEnds"}'}
    - {value: 1, labels: '{alertname="AtollBackupBehind",instance="AtollBackupBehind"}'}
    - {value: 1, labels: '{alertname="AtollBackupNotFollowing",instance="AtollBackupNotFollowing"}'}
    - {value: 1, labels: '{alertname="AtollBackupOverdue",instance="AtollBackupOverdue"}'}
