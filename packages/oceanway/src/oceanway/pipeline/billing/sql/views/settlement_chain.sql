-- Purpose: billing's half of the settlement proof (ORD-08): whether every received settlement input was evaluated, from
--   receipts, watermarks, fences and work items. Returns one row from one snapshot and reads nothing from metering.
--   Purged runs were caught up, and are left out. Once receipts expire, those older than `keep_days` are not required.
create view billing.settlement_chain with (security_invoker = true) as
with receipt as (
    select r.document -> 'eventSettlementInput' as input
    from seapost.inbox_receipts as i
    cross join lateral (select convert_from(i.receipt_candidate, 'UTF8')::jsonb as document) as r
    where i.consumer = 'billing_settlement_catch_up_consumer'),
accepted as (
    select r.input from receipt as r
    union all
    select billing.settlement_quint(i) from billing.settlement_inbox as i
    where exists (
            select from seapost.retention_horizons_v1(null) as h
            where h.consumer = 'billing_settlement_catch_up_consumer' and h.event_id is not null)
      and i.updated_at < (
            select seapost.clock_now() - s.keep_days * interval '1 day' from seapost.retention_settings as s))
select (select count(*) from receipt) as receipts,
    count(*) as watermarks,
    count(*) filter (where not exists (select from accepted as a where a.input = billing.settlement_quint(i)))
        as without_receipt,
    count(*) filter (where c.state is null or c.state = 'awaiting_finalization') as awaiting_finalization,
    count(*) filter (where c.state = 'pending_verification') as pending_verification,
    count(*) filter (where c.state = 'blocked_on_owner_conflict') as blocked,
    count(*) filter (where c.state = 'caught_up') as caught_up,
    count(*) filter (where c.state = 'caught_up' and d.last_evaluated
        is distinct from billing.settlement_quint(i) || '{"state": "present"}') as behind,
    (select count(*) from billing.catch_up_work as w join billing.catch_up_fence as n using (settlement_dimension_id)
     where not exists (select from billing.catch_up_work_finish as f
        where f.billing_settlement_catch_up_work_ref = w.billing_settlement_catch_up_work_ref)
       -- A work item that is superseded before its first lease never gets a finish record.
       and (w.work_generation = n.latest_work_generation or exists (select from billing.catch_up_work_start as s
        where s.billing_settlement_catch_up_work_ref = w.billing_settlement_catch_up_work_ref))) as unfinished_works
from billing.settlement_inbox as i
left join billing.catch_up_fence as c using (settlement_dimension_id)
left join billing.dimension_state as d using (settlement_dimension_id)
where not exists (select from billing.purged as p where p.key = i.run_id);
