-- Purpose: privileges for ordering, delayed delivery and destination controls.
grant execute on function seapost.outbox_append_v2 to seapost_producer;
grant execute on function seapost.destination_set_ordered_v1, seapost.destination_set_paused_v1 to seapost_operator;
grant execute on function seapost.ordering_blocked_keys_v1 to seapost_operator, seapost_auditor;
grant execute on function seapost.destination_tenants to seapost_dispatcher, seapost_operator, seapost_auditor;
grant execute on function seapost.destination_held to seapost_dispatcher, seapost_operator, seapost_auditor;
grant execute on function seapost.destination_quarantined to seapost_dispatcher, seapost_operator, seapost_auditor;
grant execute on function seapost.destination_gone_v1 to seapost_dispatcher;
grant execute on function seapost.outbox_append_prepared_v4, seapost.outbox_append_named_v1, seapost.outbox_cancel_v1
    to seapost_producer;
grant select on seapost.cancelled_events to seapost_operator, seapost_auditor;
