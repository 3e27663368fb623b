-- Purpose: records that the manifests of a period list events of a kind that the subscriber goes without.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_pass_over(
    p_stream text, p_chain_id uuid, p_kind text, p_first_at timestamptz, p_last_at timestamptz
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    insert into seapost.stream_skip as s (chain_id, stream, kind, periods)
    values (p_chain_id, p_stream, p_kind, tstzmultirange(tstzrange(p_first_at, p_last_at, '[]')))
    on conflict (chain_id, stream, kind) do update set periods = multirange(range_merge(s.periods + excluded.periods));
end $$;
