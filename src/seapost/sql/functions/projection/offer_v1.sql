-- Purpose: stores the envelopes of events that another database delivered to a projection version and that it did not
-- apply, so that its proof counts them and later versions get them. Feeds leave them to the producer's retries.
-- Also forgets a few of the version's earlier offers that have been applied since.
-- Locks: the rows it inserts, in event order; those it deletes, SKIP LOCKED.
-- Errors: those of projection_accept_v1.
create or replace function seapost.projection_offer_v1(
    p_name text, p_version text, p_event_ids uuid[], p_envelopes bytea[]
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_key constant text := (select v.receipt_key from seapost.projection_version as v
                            where v.projection_name = p_name and v.projection_version = p_version);
begin
    perform seapost.projection_accept_v1(p_event_ids, p_envelopes);
    insert into seapost.projection_offer (event_id, projection_name, projection_version)
    select a.event_id, p_name, p_version from seapost.accepted_event as a
    where a.event_id = any (p_event_ids) order by 1
    on conflict do nothing;
    delete from seapost.projection_offer as o
    where o.projection_name = p_name and o.projection_version = p_version and o.event_id = any (array(
        select n.event_id from (
            select n.event_id from seapost.projection_offer as n
            where n.projection_name = p_name and n.projection_version = p_version
            order by n.event_id desc limit 100 + 2 * cardinality(p_event_ids)) as r
        join seapost.projection_offer as n
            on n.projection_name = p_name and n.projection_version = p_version and n.event_id = r.event_id
        where exists (
            select from seapost.inbox_receipt as i where i.consumer = v_key and i.event_id = r.event_id offset 0)
        for update of n skip locked));
end $$;
