-- Purpose: up to 100 messages that were rejected for their signature, in digest order, to be checked with new keys.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_unverified_v1(p_stream text, p_after bytea)
returns table (digest bytea, headers text, body bytea)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.digest, r.headers, r.body from seapost.stream_rejection as r
    where r.stream = p_stream and r.digest > p_after and r.reason = 'signature' order by r.digest limit 100
$$;
