# Prometheus alert rules. Set the limit of SeapostDeliveriesLate to your delivery target.
groups:
  - name: seapost
    rules:
      - alert: SeapostProcessDown
        expr: up == 0 and on (job, instance) last_over_time(seapost_worker_info[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
      - alert: SeapostNoDispatcher
        expr: absent(seapost_worker_healthy{part="dispatcher"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No dispatcher is exporting metrics.
      - alert: SeapostDestinationStuck
        expr: |
          # The cause may change while it lasts, so wait for five minutes without a milder diagnosis.
          max by (job, destination, diagnosis, cause) (seapost_destination_diagnosis{health="error", diagnosis!~"receipts_lost|projection_waiting"}) == 1
          unless on (job, destination) max_over_time(seapost_destination_diagnosis{health!="error"}[5m]) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.destination }} is not moving: {{ $labels.diagnosis }} {{ $labels.cause }}. Run seapost status."
      - alert: SeapostDestinationDegraded
        expr: |
          # Occasional retries are normal, and projections, the quarantine and failing endpoints have their own alerts.
          max by (job, destination, diagnosis) (
            seapost_destination_diagnosis{health="warning", diagnosis!~"backing_off|projection_waiting|quarantined|endpoints_failing"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.destination }} needs attention: {{ $labels.diagnosis }}. Run seapost status."
      - alert: SeapostWorkerUnhealthy
        expr: seapost_worker_healthy == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Component {{ $labels.part }} on {{ $labels.instance }} is stuck or cannot use its database or broker.
      - alert: SeapostMetricsStale
        expr: seapost_metrics_refresh_success == 0 or changes(seapost_metrics_refresh_success[10m]) >= 6
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The {{ $labels.collector }} gauges of {{ $labels.instance }} are unknown, so their alerts cannot fire.
      - alert: SeapostDeliveriesLate
        expr: |
          # A delivery is not pending while it is being attempted, so look back over several scrapes.
          max by (job, destination) (max_over_time(seapost_delivery_late_seconds[5m])) > 300
        labels: {severity: critical}
        annotations:
          summary: A delivery to {{ $labels.destination }} has waited for over 5 minutes. Run seapost status.
      - alert: SeapostDeliveriesFailing
        expr: |
          sum by (job, destination) (rate(seapost_deliveries_settled_total{code!~"|deferred|worker_stopped|revision_gap"}[5m]))
          / sum by (job, destination) (rate(seapost_deliveries_settled_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Over 10% of the attempts for {{ $labels.destination }} fail.
      - alert: SeapostEndpointsFailing
        expr: max by (job, destination) (seapost_endpoints_failing) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Customers' endpoints of {{ $labels.destination }} are failing. seapost status names them.
      - alert: SeapostDeliveriesDeferred
        expr: |
          sum by (job, destination) (rate(seapost_deliveries_settled_total{code="deferred"}[5m])) > 0
          unless sum by (job, destination) (rate(seapost_deliveries_settled_total{code!="deferred"}[5m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: No delivery to {{ $labels.destination }} starts. Long jobs fill its concurrency, or its broker or consumers are down.
      - alert: SeapostQuarantined
        expr: max by (job, destination) (seapost_deliveries_quarantined_unacknowledged) > 0
        labels: {severity: warning}
        annotations:
          summary: Deliveries to {{ $labels.destination }} are quarantined. Run seapost delivery list --groups.
      - alert: SeapostReceiptsLost
        expr: max by (job, destination) (seapost_destination_receipts_lost) > 0
        labels: {severity: critical}
        annotations:
          summary: A consumer has lost receipts. Run seapost destination reconcile {{ $labels.destination }}.
      - alert: SeapostRoutesDiffer
        expr: max by (job, destination, state) (seapost_route_differences) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The code and the routes to {{ $labels.destination }} differ. seapost status shows what to run.
      - alert: SeapostPeriodicEventLate
        expr: max by (job) (seapost_late_schedules) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A periodic event is not being appended, or a scheduled task keeps failing. seapost status shows why.
      - alert: SeapostStreamGap
        expr: max by (job, stream) (seapost_stream_state{state="gap"}) == 1
        labels: {severity: critical}
        annotations:
          summary: Messages of the stream {{ $labels.stream }} are missing. seapost status shows how to republish them.
      - alert: SeapostStreamDegraded
        expr: max by (job, stream, state) (seapost_stream_state{state!~"ok|gap"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The subscription to {{ $labels.stream }} needs attention: {{ $labels.state }}. Run seapost status."
      - alert: SeapostInvalidReceipts
        expr: sum by (job, destination) (increase(seapost_settles_invalid_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: A receipt from {{ $labels.destination }} did not match its delivery.
      - alert: SeapostLeasesExpiring
        expr: sum by (job, destination) (increase(seapost_deliveries_recovered_total[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Dispatchers for {{ $labels.destination }} keep crashing or stalling.
      - alert: SeapostSchemaRejects
        expr: |
          sum by (job, consumer) (
            increase(seapost_consumer_received_total{code=~"schema_.*|version_unsupported"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Consumer {{ $labels.consumer }} received events that it cannot read.
      - alert: SeapostProjectionWaiting
        expr: max by (job, destination) (seapost_destination_diagnosis{diagnosis="projection_waiting", health="error"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The projection {{ $labels.destination }} waits at an event that it cannot apply, so its tables are stale.
          description: >-
            seapost status and the log record projection.waiting name the event. Repair the failure, or run
            seapost projection waive. seapost status prints the commands for both.
      - alert: SeapostRevisionGaps
        expr: max by (job, consumer) (seapost_consumer_revision_gaps) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Projection {{ $labels.consumer }} is waiting for a missing revision.
      - alert: SeapostBackpressure
        expr: max by (job, destination) (max_over_time(seapost_backpressure_closed[5m])) == 1
        labels: {severity: critical}
        annotations:
          summary: The backlog limit of {{ $labels.destination }} is rejecting or delaying appends.
      - alert: SeapostListenerDown
        expr: seapost_listener_connected == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The dispatcher on {{ $labels.instance }} lost its LISTEN connection and is polling.
      - alert: SeapostRetentionBehind
        expr: max by (job, source) (seapost_retention_behind_seconds) > 3 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Purging is over 3 days late. Run seapost retention plan.
