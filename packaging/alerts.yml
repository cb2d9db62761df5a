# Prometheus alert rules for stations in a scrape job named "tidings".
groups:
  - name: tidings
    rules:
      - alert: TidingsStationUnavailable
        expr: up{job="tidings"} == 0 or tidings_accepting == 0
        for: 1m
        annotations:
          summary: The station is down or has lost its backbone. Read its log.
      - alert: TidingsPeerDisconnected
        expr: tidings_peer_connected == 0
        for: 30s
        annotations:
          summary: A long partition causes gaps. /status shows the peer's last error.
      - alert: TidingsPeerBehind
        expr: >-
          tidings_peer_backlog / tidings_peer_backlog_capacity >= 0.4
          or tidings_peer_backlog_bytes / tidings_peer_backlog_capacity_bytes >= 0.4
        annotations:
          summary: A full ring causes a gap. Restore the link, or raise the limit that the log names.
      - alert: TidingsPeerRulesDiffer
        expr: tidings_peer_rules_differ == 1
        for: 5m
        annotations:
          summary: A node that one station refuses may use another. Give them the same rules.
      # Subscribers return to a restarted station before its first scrape, so the last term reads
      # that counter as it is.
      - alert: TidingsSubscribersLostPublications
        expr: >-
          increase(tidings_skips_total[5m]) > 0
          or increase(tidings_peer_holes_total[5m]) > 0
          or increase(tidings_resumes_expired_total[5m]) > 0
          or increase(tidings_kept_damaged_reads_total[5m]) > 0
          or increase(tidings_backbone_resets_total[5m]) > 0
          or increase(tidings_backbone_invalid_entries_total[5m]) > 0
          or (tidings_resumes_expired_total > 0 and tidings_uptime_seconds < 300)
        annotations:
          summary: A subscriber got a gap. tidings top and the station's log show the cause.
      - alert: TidingsStorageFailing
        expr: tidings_records_writable == 0 or tidings_kept_writable == 0
        annotations:
          summary: Make room in the data folder. A restart would forget the latest revocations.
      - alert: TidingsDiskFailsReads
        expr: increase(tidings_kept_failed_reads_total[5m]) > 0
        annotations:
          summary: Readers of a kept realm wait. Check the disk of the data folder.
      - alert: TidingsHistoryCutShort
        expr: increase(tidings_kept_evicted_total[5m]) > 0
        annotations:
          summary: A kept realm removes entries before their age. Raise keep_bytes, or lower the age.
      - alert: TidingsRealmFull
        expr: tidings_kept_full == 1
        annotations:
          summary: A kept realm refuses publications. Raise keep_bytes, or lower the age.
      - alert: TidingsKeptValuesNearlyFull
        expr: >-
          tidings_kept_value_bytes > 0.8 * tidings_kept_value_capacity_bytes
          or tidings_kept_values > 400000
        annotations:
          summary: keep_last will soon refuse new topics. Clear unused ones, or raise keep_bytes.
      - alert: TidingsRequestsRefused
        expr: >-
          rate(tidings_publications_refused_total[5m])
          + rate(tidings_subscriptions_refused_total[5m]) > 0
        for: 10m
        annotations:
          summary: The station keeps refusing requests. Its log gives the reasons.
      - alert: TidingsTableNearlyFull
        expr: >-
          tidings_table_used{table=~"links|realms|topics|records"}
          / tidings_table_capacity > 0.8
        for: 5m
        annotations:
          summary: Raise the limit in the configuration, or add a station.
      - alert: TidingsClockSkew
        expr: increase(tidings_faults_total{reason=~"expired|not_yet_valid"}[5m]) > 0
        annotations:
          summary: Publications are out of date. Check the clocks of the station and its publishers.
      # These two need a scrape of tidings up or tidings record renew, with --metrics.
      - alert: TidingsRealmFailing
        expr: tidings_realm_failing == 1
        for: 2m
        annotations:
          summary: Members will soon get no keys. The log and /healthz name the cause.
      - alert: TidingsGrantsEnding
        expr: tidings_grants_ending > 0
        annotations:
          summary: Sealed traffic stops when a grant ends. See tidings record list --grants.
