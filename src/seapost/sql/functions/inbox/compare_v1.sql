-- Purpose: compares acknowledged events with a consumer's receipts. Returns those whose receipt is `missing`, or is for
-- other bytes (`conflict`). A retired projection version needs no events, so nothing is missing from it. At or below
-- the consumer's horizon, an absent receipt is `expired`, unless the event is stored here.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.inbox_compare_v1(
    p_consumer text, p_projection_name text, p_projection_version text, p_event_ids uuid[], p_event_digests bytea[]
)
returns table (event_id uuid, result text)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
#variable_conflict use_column
declare
    v_version seapost.projection_version;
begin
    p_event_ids := seapost.delivery_checked_ids(p_consumer, p_event_ids, cardinality(p_event_digests));
    select v.* into v_version from seapost.projection_version as v
    where v.projection_name = p_projection_name and v.projection_version = p_projection_version;
    return query
    select g.event_id, case when i.event_digest is not null then 'conflict'
        when g.event_id <= (select h.event_id from seapost.inbox_horizon as h where h.consumer = p_consumer)
            and not seapost.retention_keeps_receipts(g.event_id) then 'expired' else 'missing' end
    from unnest(p_event_ids, p_event_digests) as g (event_id, event_digest)
    left join lateral (
        select i.event_digest from seapost.inbox_receipt as i
        where i.consumer = coalesce(v_version.receipt_key, p_consumer) and i.event_id = g.event_id limit 1) as i on true
    where i.event_digest is distinct from g.event_digest and v_version.state is distinct from 'retired';
end $$;
