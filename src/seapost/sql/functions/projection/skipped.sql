-- Purpose: the range of revisions that a restored producer skipped, if `p_revision` is in one. remote_revision has one
-- row for it, at its last revision, with the type `seapost.skipped@FIRST`; so it is reported like an event (KEY-07).
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_skipped(p_producer text, p_kind text, p_id text, p_revision bigint)
returns table (revision bigint, event_type text)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return query
    select r.revision, r.event_type from seapost.remote_revision as r
    where r.producer = p_producer and r.aggregate_kind = p_kind and r.aggregate_id = p_id and r.revision >= p_revision
      and substring(r.event_type from '^seapost\.skipped@([0-9]{1,16})$')::bigint <= p_revision
    order by r.revision limit 1;
end $$;
