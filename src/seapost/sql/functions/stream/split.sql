-- Purpose: gives a new source to the branches that began while `p_branch` was alive, and withdraws the fork that their
-- first manifest seemed to be. Release examines the held events again.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_split(p_branch seapost.stream_branch)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_stream constant text := p_branch.stream;
    v_old constant uuid := p_branch.source_id;
    v_new constant uuid := gen_random_uuid();
    v_branches timestamptz[];
    v_manifests timestamptz[];
begin
    with moved as (
        update seapost.stream_branch as b set source_id = v_new
        where b.source_id = v_old and b.stream = v_stream
          and b.began_at > p_branch.began_at and b.began_at < p_branch.last_at
        returning b.began_at)
    select array_agg(m.began_at order by m.began_at) into v_branches from moved as m;
    insert into seapost.stream_source (stream, chain_id, floor_at, heard_at, is_unordered, names)
    select c.stream, v_new, c.floor_at, seapost.clock_now(), c.is_unordered, c.names
    from seapost.stream_source as c where c.stream = v_stream and c.chain_id = v_old;
    with moved as (
        update seapost.stream_link as l set chain_id = v_new
        where l.chain_id = v_old and l.stream = v_stream
          and coalesce(l.branch_at, (l.document #>> '{branch,at}')::timestamptz) = any (v_branches)
        returning l.recorded_at)
    select array_agg(m.recorded_at order by m.recorded_at) into v_manifests from moved as m;
    if v_manifests is null then
        return;
    end if;
    update seapost.stream_event as e set chain_id = v_new
    where e.chain_id = v_old and e.listed_at in (select unnest(v_manifests));
    update seapost.stream_key as k set chain_id = v_new
    where k.chain_id = v_old and k.listed_at in (select unnest(v_manifests));
    insert into seapost.stream_skip (chain_id, stream, kind, periods)
    select v_new, s.stream, s.kind, s.periods * p.own
    from seapost.stream_skip as s
    cross join tstzmultirange(tstzrange(v_manifests[1], v_manifests[cardinality(v_manifests)], '[]')) as p (own)
    where s.chain_id = v_old and s.stream = v_stream and s.periods && p.own;
    update seapost.stream_skip as s set periods = s.periods * (
        select tstzmultirange(tstzrange(null, max(l.recorded_at), '(]')) from seapost.stream_link as l
        where l.chain_id = v_old and l.stream = v_stream)
    where s.chain_id = v_old and s.stream = v_stream;
    delete from seapost.stream_skip as s where s.chain_id = v_old and isempty(s.periods);
    delete from seapost.stream_fork as f where f.stream = v_stream and f.forked_at = v_manifests[1];
    update seapost.stream_event as e set hold = null, place = e.held_place, held_place = null
    where e.held_place is not null;
end $$;
