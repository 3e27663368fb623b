# Prometheus alert rules. Set the limit of OrbitStorageGrowing to fit your disk.
groups:
  - name: orbit
    rules:
      - alert: OrbitServerDown
        expr: (up == 0 and on (job, instance) last_over_time(orbit_database_up[1d])) or absent(orbit_database_up)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape an Orbit server.
      - alert: OrbitMetricsUnavailable
        expr: orbit_database_up == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The server cannot query its database.
      - alert: OrbitSubscriptionStalled
        expr: orbit_subscription_reason{reason=~"FAILING|NOT_PULLED|ACCESS_DENIED"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.reason }}: nothing is acknowledged. `orbit events status` gives the remedy."
      - alert: OrbitSubscriptionPaused
        expr: orbit_subscription_reason{reason="PAUSED"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The subscription is paused and holds back journal cleanup.
      - alert: OrbitQueueNotClaimed
        expr: orbit_task_oldest_seconds{state="queued"} > 60 and ignoring (state) orbit_tasks{state="running"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Tasks are waiting and none is running. Check that a worker serves the queue.
      - alert: OrbitWindowStalled
        expr: orbit_subscription_pending >= orbit_subscription_max_pending
          and changes(orbit_subscription_cursor[2m]) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The window is full and nothing is acknowledged.
      - alert: OrbitLagGrowing
        expr: delta(orbit_subscription_lag[10m]) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The consumer is falling behind and holds back journal cleanup.
      - alert: OrbitDeliveriesExhausted
        expr: orbit_subscription_expired > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Deliveries need a manual retry.
      - alert: OrbitHistoryExpired
        expr: orbit_subscription_history_expired == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cleanup passed the cursor. Close and recreate the subscription.
      - alert: OrbitJournalBehind
        expr: orbit_subscription_reason{reason="JOURNAL_BEHIND"} == 1
        labels: {severity: critical}
        annotations:
          summary: The journal ends before a cursor, so new results are skipped. Stop the servers and restore again.
      - alert: OrbitSubscriptionSlotsLow
        expr: orbit_subscriptions >= 56
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The namespace is close to its limit of 64 subscriptions.
      - alert: OrbitTasksNeedReview
        expr: orbit_tasks{state="needs_review"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Tasks are waiting for an operator.
      - alert: OrbitRetentionFailing
        expr: increase(orbit_retention_failures_total[10m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: See orbit.retention_failed in the server log.
      - alert: OrbitRetentionUnset
        expr: orbit_retention_seconds == +Inf
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: This data is kept forever. Run orbit retention set.
      - alert: OrbitStorageGrowing
        expr: sum without (table) (predict_linear(orbit_table_bytes[1d], 14 * 86400)) > 100e9
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The tables will exceed 100 GB within two weeks.
