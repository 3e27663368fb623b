# For each alert: histories of one series that must fire it or leave it silent, beside the `given` series.
# Values are in promtool's notation, one per minute. The alert is checked at minute 30, or at `at`.
seapost:
  SeapostProcessDown:
    series: up{instance="a"}
    firing: ["1x9 0x20"]
    silent: ["1x30", "1x29 0"]
    given:
      seapost_worker_info{instance="a"}: "1x9 stale"
      up{instance="unrelated"}: "0x30"
  SeapostNoDispatcher:
    series: seapost_worker_healthy{part="dispatcher"}
    firing: ["1x20 stale"]
    silent: ["1x30", "1x29 stale"]
    given:
      seapost_worker_healthy{part="inbox"}: "1x30"
  SeapostDestinationStuck:
    series: seapost_destination_diagnosis{destination="billing",diagnosis="delivering",health="ok"}
    firing: ["1x9 stale", "1x9 NaN+0x20"]
    silent: ["1x27 stale", "_x26 1 stale"]
    given:
      seapost_destination_diagnosis{destination="billing",diagnosis="breaker_open",health="error",instance="b"}: "1x30"
      seapost_destination_diagnosis{destination="restored",diagnosis="receipts_lost",health="error"}: "1x30"
      seapost_destination_diagnosis{destination="views",diagnosis="projection_waiting",health="error"}: "1x30"
  SeapostDestinationDegraded:
    series: seapost_destination_diagnosis{destination="billing",diagnosis="paused",health="warning"}
    firing: ["1x30"]
    silent: ["_x20 1x9", "1x25 stale"]
    given:
      seapost_destination_diagnosis{destination="flaky",diagnosis="backing_off",health="warning"}: "1x30"
      seapost_destination_diagnosis{destination="views",diagnosis="projection_waiting",health="warning"}: "1x30"
      seapost_destination_diagnosis{destination="customers",diagnosis="endpoints_failing",health="warning"}: "1x30"
  SeapostWorkerUnhealthy:
    series: seapost_worker_healthy{process="0"}
    firing: ["1x28 0 0"]
    silent: ["1x30", "1x29 0"]
    given:
      seapost_worker_healthy{process="1"}: "1x30"
  SeapostMetricsStale:
    series: seapost_metrics_refresh_success
    firing: ["1x28 0 0", "1x22 0 1 0 1 0 1 0 1"]
    silent: ["1x30", "1x26 0 1 1 1"]
  SeapostDeliveriesLate:
    series: seapost_delivery_late_seconds{destination="billing",instance="a"}
    firing: ["0+60x30", "0+60x29 0"]
    silent: ["20x30", "900x20 0x9"]
    given:
      seapost_delivery_late_seconds{destination="billing",instance="locked-out"}: "NaN+0x30"
      seapost_delivery_oldest_pending_seconds{destination="customers",instance="a"}: "86400x30"
  SeapostDeliveriesFailing:
    series: seapost_deliveries_settled_total{code="timeout"}
    firing: ["0+50x30"]
    silent: ["0x30", "0+1x30"]
    given:
      seapost_deliveries_settled_total{outcome="acknowledged"}: "0+100x30"
      seapost_deliveries_settled_total{code="deferred"}: "0+100x30"
  SeapostEndpointsFailing:
    series: seapost_endpoints_failing{destination="customers"}
    firing: ["1x30"]
    silent: ["0x30", "0x20 3x9", "3x25 0x4"]
  SeapostDeliveriesDeferred:
    series: seapost_deliveries_settled_total{destination="billing",outcome="acknowledged"}
    firing: ["0x30", "0+100x20 2000x9"]
    silent: ["0+1x30", "0+100x27 2700x2"]
    given:
      seapost_deliveries_settled_total{destination="billing",code="deferred"}: "0+2x30"
      seapost_deliveries_settled_total{destination="idle",code="deferred"}: "7x30"
  SeapostQuarantined:
    series: seapost_deliveries_quarantined_unacknowledged
    firing: ["0x29 1"]
    silent: ["0x30", "1x29 0"]
  SeapostReceiptsLost:
    series: seapost_destination_receipts_lost
    firing: ["0x29 1"]
    silent: ["0x30", "1x29 0"]
  SeapostRoutesDiffer:
    series: seapost_route_differences{destination="billing",state="unapplied"}
    firing: ["1x30"]
    silent: ["0x30", "0x24 1x5"]
  SeapostPeriodicEventLate:
    series: seapost_late_schedules
    firing: ["1x30"]
    silent: ["0x30", "0x27 1x2"]
  SeapostStreamGap:
    series: seapost_stream_state{stream="orders",state="gap"}
    firing: ["_x30 1"]
    silent: ["1x29 stale"]
  SeapostStreamDegraded:
    series: seapost_stream_state{stream="orders",state="silent"}
    firing: ["1x30"]
    silent: ["_x28 1x2"]
    given:
      seapost_stream_state{stream="other",state="ok"}: "1x30"
  SeapostInvalidReceipts:
    series: seapost_settles_invalid_total
    firing: ["0x29 1"]
    silent: ["0x30", "0 1x29", "3x25 0x4"]
  SeapostLeasesExpiring:
    series: seapost_deliveries_recovered_total
    firing: ["0+1x30"]
    silent: ["0x30", "0x24 50x5"]
  SeapostSchemaRejects:
    series: seapost_consumer_received_total{code="schema_unknown"}
    firing: ["0x29 1"]
    silent: ["0x30"]
    given:
      seapost_consumer_received_total{code="timeout"}: "0+1x30"
  SeapostProjectionWaiting:
    series: seapost_destination_diagnosis{destination="views",diagnosis="projection_waiting",health="error"}
    firing: ["1x30", "_x28 1 1 1"]
    silent: ["_x30 1", "1x25 stale"]
    given:
      seapost_destination_diagnosis{destination="flaky",diagnosis="projection_waiting",health="warning"}: "1x30"
      seapost_destination_diagnosis{destination="billing",diagnosis="breaker_open",health="error"}: "1x30"
  SeapostRevisionGaps:
    series: seapost_consumer_revision_gaps
    firing: ["1x30"]
    silent: ["0x30", "0x25 1x4"]
  SeapostBackpressure:
    series: seapost_backpressure_closed
    firing: ["1x30", "0x28 1 0"]
    silent: ["0x30", "1x20 0x9"]
  SeapostListenerDown:
    series: seapost_listener_connected
    firing: ["0x30"]
    silent: ["1x30", "1x27 0x2"]
  SeapostRetentionBehind:
    series: seapost_retention_behind_seconds
    firing: ["300000x90"]
    silent: ["86400x90"]
    at: 90m
oceanway:
  OceanWayProcessMissing:
    series: seapost_worker_info{part="work.finalization"}
    firing: ["1x20 stale"]
    silent: ["1x30"]
    given:
      seapost_worker_info{part="serve.execution"}: "1x30"
      seapost_worker_info{part="serve.gateway"}: "1x30"
      seapost_worker_info{part="serve.metering"}: "1x30"
      seapost_worker_info{part="serve.billing"}: "1x30"
      seapost_worker_info{part="serve.operations"}: "1x30"
      seapost_worker_info{part="dispatch.core"}: "1x30"
      seapost_worker_info{part="dispatch.execution"}: "1x30"
      seapost_worker_info{part="dispatch.gateway"}: "1x30"
      seapost_worker_info{part="dispatch.metering"}: "1x30"
      seapost_worker_info{part="dispatch.billing"}: "1x30"
      seapost_worker_info{part="work.metering"}: "1x30"
      seapost_worker_info{part="work.catch-up"}: "1x30"
  OceanWayRunsOverdue:
    series: oceanway_runs_overdue
    firing: ["1x30"]
    silent: ["0x30", "0x29 1"]
  OceanWayPaymentsUnbooked:
    series: oceanway_payments_unbooked
    firing: ["1x30"]
    silent: ["0x30", "0x29 1"]
  OceanWayStripeEventsRefused:
    series: oceanway_stripe_events_refused_total{reason="signature"}
    firing: ["0x29 1"]
    silent: ["0x30", "0 1x29"]
  OceanWayCallsInReview:
    series: oceanway_calls_in_review{cause="unpriced"}
    firing: ["1x30"]
    silent: ["0x30", "0x29 1"]
  OceanWayConflictGateClosed:
    series: oceanway_finalizations_postponed_total{reason="conflict_gate_closed"}
    firing: ["0x29 1"]
    silent: ["0x30", "0 1x29"]
    given:
      oceanway_finalizations_postponed_total{reason="other"}: "0+1x30"
  OceanWayFinalizationsPostponed:
    series: oceanway_finalizations_postponed_total{reason="other"}
    firing: ["0+1x30"]
    silent: ["0x29 9"]
    given:
      oceanway_finalizations_postponed_total{reason="conflict_gate_closed"}: "0+1x30"
orbit:
  OrbitServerDown:
    series: up{instance="a"}
    firing: ["1x9 0x20"]
    silent: ["1x30"]
    given:
      orbit_database_up{instance="a"}: "1x9 stale"
      orbit_database_up{instance="b"}: "1x30"
      up{instance="unrelated"}: "0x30"
  OrbitMetricsUnavailable:
    series: orbit_database_up
    firing: ["0x30"]
    silent: ["1x30", "1x29 0"]
  OrbitSubscriptionStalled:
    series: orbit_subscription_reason{reason="FAILING"}
    firing: ["1x30"]
    silent: ["1x20 stale"]
  OrbitSubscriptionPaused:
    series: orbit_subscription_reason{reason="PAUSED"}
    firing: ["1x90"]
    silent: ["_x60 1x30"]
    at: 90m
  OrbitQueueNotClaimed:
    series: orbit_tasks{state="running"}
    firing: ["0x30"]
    silent: ["1x30"]
    given:
      orbit_task_oldest_seconds{state="queued"}: "600x30"
  OrbitWindowStalled:
    series: orbit_subscription_cursor
    firing: ["7x30"]
    silent: ["7+1x30"]
    given:
      orbit_subscription_pending: "64x30"
      orbit_subscription_max_pending: "64x30"
  OrbitLagGrowing:
    series: orbit_subscription_lag
    firing: ["0+1x90"]
    silent: ["500x90", "500-1x90"]
    at: 90m
  OrbitDeliveriesExhausted:
    series: orbit_subscription_expired
    firing: ["1x30"]
    silent: ["0x30"]
  OrbitHistoryExpired:
    series: orbit_subscription_history_expired
    firing: ["1x30"]
    silent: ["0x30"]
  OrbitJournalBehind:
    series: orbit_subscription_reason{reason="JOURNAL_BEHIND"}
    firing: ["1x30"]
    silent: ["0x30"]
  OrbitSubscriptionSlotsLow:
    series: orbit_subscriptions
    firing: ["56x30"]
    silent: ["55x30"]
  OrbitTasksNeedReview:
    series: orbit_tasks{state="needs_review"}
    firing: ["1x90"]
    silent: ["0x90", "0x60 1x29"]
    at: 90m
    given:
      orbit_tasks{state="queued"}: "9x90"
  OrbitRetentionFailing:
    series: orbit_retention_failures_total
    firing: ["0+1x90"]
    silent: ["0x90", "0x85 1x4"]
    at: 90m
  OrbitRetentionUnset:
    series: orbit_retention_seconds
    firing: ["Inf+0x1450"]
    silent: ["86400x1450"]
    at: 1450m
  OrbitStorageGrowing:
    series: orbit_table_bytes{table="tasks"}
    firing: ["0+3000000x90"]
    silent: ["0+1000x90"]
    at: 90m
    given:
      orbit_table_bytes{table="result_events"}: "0+3000000x90"
