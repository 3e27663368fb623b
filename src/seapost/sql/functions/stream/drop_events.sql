-- Purpose: deletes a stream's awaited and held events, except those that `p_names` and `p_ignored` make wanted. The
-- listed ones count as skipped; the manifests of the others are still to come.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_drop_events(p_stream text, p_names text[], p_ignored text[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.stream_pass_over(p_stream, c.chain_id, e.kind, min(e.listed_at), max(e.listed_at))
    from seapost.stream_event as e
    join seapost.stream_source as c on c.stream = e.stream and coalesce(c.chain_id = e.chain_id, true)
    where e.stream = p_stream and e.listed_at is not null and not seapost.stream_is_wanted(e.kind, p_names, p_ignored)
    group by c.chain_id, e.kind;
    delete from seapost.stream_event as e
    where e.stream = p_stream and not seapost.stream_is_wanted(e.kind, p_names, p_ignored);
end $$;
