-- Purpose: dispatchers report heartbeats; operators and auditors read them, search events and verify receipts.
grant execute on function seapost.dispatcher_report_v1 to seapost_dispatcher;
grant execute on function seapost.destination_failure_v1, seapost.outbox_search_v1, seapost.inbox_lookup_v1
    to seapost_operator, seapost_auditor;
grant select on seapost.live_dispatchers, seapost.destination_activity, seapost.outbox_event_summaries
    to seapost_operator, seapost_auditor;
