-- Purpose: whether a revision without a known event belongs to deleted history that the version waives. Beyond the
-- horizon, only the aggregate's counter shows that it was appended here. No unread archive may reach back that far.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_is_waived_history(
    p_name text, p_version text, p_producer text, p_kind text, p_id text, p_revision bigint
)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set jit = off
as $$
begin
    return seapost.completeness_is_archive_settled_v1(p_name, p_version, 'deleted', null) and exists (
        select from seapost.aggregate_counter as c
        where (c.producer, c.aggregate_kind, c.aggregate_id) = (p_producer, p_kind, p_id) and c.revision >= p_revision
    ) and not exists (
        select from seapost.archive as a join seapost.archive_file as f on f.archive_id = a.archive_id
        where a.source_kind = 'event' and a.sealed_at is not null
          and f.first_event_id <= (select h.event_id from seapost.outbox_horizon as h)
          and not seapost.completeness_is_archive_settled_v1(p_name, p_version, a.source_id, a.manifest_digest));
end $$;
