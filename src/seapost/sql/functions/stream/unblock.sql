-- Purpose: lets release examine these keys' blocked events again, in every stream, up to each key's first event that is
-- missing or has no route.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_unblock(p_keys text[], p_routed text[], p_ordered text[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    update seapost.stream_event as s set is_blocked = false
    where s.ctid = any (array(
        select b.ctid from unnest(p_keys) as k (key_hash)
        left join lateral (
            select m.place from seapost.stream_event as m
            where m.key_hash = k.key_hash and (m.envelope is null or m.is_blocked)
              and (m.kind <> all (p_routed) or m.envelope is null and m.kind = any (p_ordered))
            order by m.place limit 1) as n on true
        cross join lateral (
            select b.ctid from seapost.stream_event as b
            where b.key_hash = k.key_hash and b.place < coalesce(n.place, 9223372036854775807) and b.is_blocked
            offset 0) as b));
end $$;
