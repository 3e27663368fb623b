-- Purpose: metering's half of the settlement proof (ORD-08): the published settlement inputs and the status of their
--   deliveries to billing. Returns one row from one snapshot and reads nothing from billing.
create view metering.settlement_chain with (security_invoker = true) as
with purge_floor (event_id) as (
    select rpad(lpad(to_hex((coalesce(extract(epoch from r.floor_at), 0) * 1000)::bigint), 12, '0'), 32, '0')::uuid
    from seapost.retention_status_v1() as r where r.source_kind = 'event'),
delivered as (
    select d.event_id, d.status from seapost.outbox_deliveries as d where d.destination = 'billing_settlement_catch_up')
select (select count(*) from metering.settlement_pointer) as dimensions,
    (select count(*) from metering.settlement_input_snapshot) as published,
    (select count(*) from metering.settlement_input_snapshot as s
     where not exists (select from delivered as d where d.event_id = s.current_changed_event_id)
       -- Retention purges only events whose deliveries are finished.
       and not (s.current_changed_event_id < (select f.event_id from purge_floor as f) and not exists (
           select from seapost.outbox_events as e where e.event_id = s.current_changed_event_id))) as unrouted,
    count(*) filter (where d.status = 'pending') as pending,
    count(*) filter (where d.status = 'leased') as leased,
    count(*) filter (where d.status = 'quarantined') as quarantined,
    count(*) filter (where d.status = 'acknowledged') as acknowledged
from delivered as d;
