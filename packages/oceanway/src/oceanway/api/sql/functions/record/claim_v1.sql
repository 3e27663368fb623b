-- Purpose: stores the records whose IDs are new, and returns the stored row of every given ID.
--   It stays beside record_claim_v2, because an admission needs that row, has no time, and must not reuse an undone ID.
-- Locks: the IDs in order, so a concurrent duplicate waits for the first request.
-- Errors: none.
create or replace function api.record_claim_v1(
    p_ids text[], p_fingerprints bytea[], p_runs text[], p_amounts numeric[]
)
returns table (id text, fingerprint bytea, run text, amount numeric, is_new boolean)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_new text[];
begin
    perform pg_logical_emit_message(true, 'oceanway', '');  -- a replay waits for synchronous standbys too
    with inserted as (
        insert into api.record as r (record_id, fingerprint, run_id, amount, occurred_at)
        select *, null::timestamptz from unnest(p_ids, p_fingerprints, p_runs, p_amounts) order by 1
        on conflict do nothing returning r.record_id)
    select array_agg(i.record_id) into v_new from inserted as i;
    return query
    select r.record_id, r.fingerprint, r.run_id, r.amount, n.id is not null
    from api.record as r left join unnest(v_new) as n (id) on n.id = r.record_id
    where r.record_id = any (p_ids);
end $$;
