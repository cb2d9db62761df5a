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
      - alert: TidingsSubscribersLostPublications
        expr: increase(tidings_skips_total[5m]) > 0
        annotations:
          summary: Find the slow subscriber with tidings top, or raise ring_items.
      - alert: TidingsRequestsRefused
        expr: >-
          rate(tidings_publications_refused_total[5m])
          + rate(tidings_subscriptions_refused_total[5m]) > 0
        for: 10m
        annotations:
          summary: The station keeps refusing requests. Its log gives the reasons.
      - alert: TidingsTableNearlyFull
        expr: >-
          tidings_table_used{table=~"links|realms|topics|record_bytes"}
          / tidings_table_capacity > 0.8
        for: 5m
        annotations:
          summary: Raise the limit in the configuration, or add a station.
      - alert: TidingsClockSkew
        expr: increase(tidings_faults_total{reason=~"expired|not_yet_valid"}[5m]) > 0
        annotations:
          summary: Publications are out of date. Check the clocks of the station and its publishers.
