-- Purpose: frees the IDs of records that were refused or undone. An ID that also names a run stays, marked as undone.
-- Locks: as review_follow and limit_follow; the caller holds the records.
-- Errors: none.
create or replace function api.record_release_v1(p_ids text[])
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    delete from api.record as r
    where r.record_id = any (p_ids) and not exists (select from api.call as c where c.call_id = r.record_id)
      and not exists (select from api.run as a where a.run_id = r.record_id);
    update api.record as r
    set fingerprint = '', run_id = r.record_id, amount = 0, import = null, likeness = null, row_numbers = null,
        row_text = null, ends_at = null
    where r.record_id = any (p_ids);
    select api.review_follow(p_ids);
    select api.limit_follow(p_ids, 1)
$$;
