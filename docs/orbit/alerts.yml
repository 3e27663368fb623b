# Prometheus alert rules. Set the limit of OrbitStorageGrowing to fit your disk.
groups:
  - name: orbit
    rules:
      - alert: OrbitMetricsUnavailable
        expr: orbit_database_up == 0
        for: 5m
        annotations:
          summary: The server cannot query its database.
      - alert: OrbitWindowStalled
        expr: orbit_subscription_pending >= orbit_subscription_max_pending
          and changes(orbit_subscription_cursor[2m]) == 0
        for: 15m
        annotations:
          summary: The window is full and nothing is acknowledged.
      - alert: OrbitLagGrowing
        expr: delta(orbit_subscription_lag[10m]) > 0
        for: 1h
        annotations:
          summary: The consumer is falling behind and holds back journal cleanup.
      - alert: OrbitDeliveriesExhausted
        expr: orbit_subscription_expired > 0
        for: 5m
        annotations:
          summary: Deliveries need a manual retry.
      - alert: OrbitHistoryExpired
        expr: orbit_subscription_history_expired == 1
        for: 1m
        annotations:
          summary: Cleanup passed the cursor. Close and recreate the subscription.
      - alert: OrbitSubscriptionSlotsLow
        expr: orbit_subscriptions >= 56
        for: 15m
        annotations:
          summary: The namespace is close to its limit of 64 subscriptions.
      - alert: OrbitTasksNeedReview
        expr: orbit_tasks{state="needs_review"} > 0
        for: 1h
        annotations:
          summary: Tasks are waiting for an operator.
      - alert: OrbitRetentionFailing
        expr: increase(orbit_retention_failures_total[10m]) > 0
        for: 30m
        annotations:
          summary: See orbit.retention_failed in the server log.
      - alert: OrbitRetentionUnset
        expr: orbit_retention_seconds == +Inf
        for: 1d
        annotations:
          summary: This data is kept forever. Run orbit retention set.
      - alert: OrbitStorageGrowing
        expr: sum without (table) (predict_linear(orbit_table_bytes[1d], 14 * 86400)) > 100e9
        for: 1h
        annotations:
          summary: The tables will exceed 100 GB within two weeks.
