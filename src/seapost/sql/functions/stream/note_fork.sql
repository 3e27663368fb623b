-- Purpose: records a fork that linking this manifest reveals, with the keys of the lost branch. A chain is linear in
-- time, so a manifest that lies between another and its predecessor was lost in a restore of the producer. Either
-- branch can arrive first. Call it when the manifest's events have their rows. A lost event may have come
-- through another stream of the same producer.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_note_fork(p_link seapost.stream_link)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_bitmapscan = off
set jit = off
as $$
declare
    v_after timestamptz := p_link.previous_at;
    v_before timestamptz := p_link.recorded_at;
begin
    perform from seapost.stream_link as l
    where l.chain_id = p_link.chain_id and l.state = 'linked' and l.stream || '' = p_link.stream
      and l.recorded_at > v_after and l.recorded_at < v_before
      and (l.previous_at is not null or l.previous_id is not null)  -- not dismissed
    order by l.recorded_at limit 1;
    if not found then
        select l.previous_at, l.recorded_at into v_after, v_before from seapost.stream_link as l
        where l.chain_id = p_link.chain_id and l.state = 'linked' and l.stream || '' = p_link.stream
          and l.recorded_at > p_link.recorded_at
        order by l.recorded_at limit 1;
        if (v_after < p_link.recorded_at) is not true then
            return;
        end if;
    end if;
    insert into seapost.stream_fork as f (lost_after, forked_at, stream, key_hash)
    select v_after, v_before, p_link.stream, k.key_hash from (
        select ''
        union
        select k.key_hash from seapost.stream_key as k
        where k.listed_at > v_after and k.listed_at < v_before
          and (coalesce(k.chain_id = p_link.chain_id, true) or k.chain_id in (
              select o.chain_id from seapost.stream_source as c
              join seapost.stream_source as o on o.stream <> c.stream and o.names = c.names
              where c.stream = p_link.stream and c.chain_id = p_link.chain_id))
        union
        select e.key_hash from seapost.stream_event as e
        where e.stream = p_link.stream and e.chain_id = p_link.chain_id
          and e.listed_at > v_after and e.listed_at < v_before) as k (key_hash)
    on conflict (key_hash, stream) do update
    set lost_after = least(f.lost_after, excluded.lost_after), forked_at = least(f.forked_at, excluded.forked_at);
end $$;
