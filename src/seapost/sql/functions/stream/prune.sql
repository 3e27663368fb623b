-- Purpose: deletes up to 10,000 of a chain's manifests that were linked over a day ago, and raises its floor, so that
-- they are not owed again. The last of them stays. A chain with a gap is left alone.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_prune(p_stream text, p_chain_id uuid)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_old constant timestamptz := seapost.clock_now() - interval '24 hours';
    v_floor timestamptz;
begin
    if exists (select from seapost.stream_link as l
               where l.stream = p_stream and l.state = 'missing' and l.chain_id = p_chain_id) then
        return;
    end if;
    select max(o.recorded_at) filter (where o.noticed_at < v_old) into v_floor
    from (select l.recorded_at, l.noticed_at from seapost.stream_link as l
          where l.chain_id = p_chain_id and l.state = 'linked' and l.stream = p_stream and l.recorded_at < v_old
          order by l.recorded_at limit 10000) as o;
    delete from seapost.stream_link as l
    where l.chain_id = p_chain_id and l.state = 'linked' and l.stream = p_stream and l.recorded_at < v_floor;
    update seapost.stream_source as c set floor_at = v_floor
    where c.stream = p_stream and c.chain_id = p_chain_id and c.floor_at < v_floor;
end $$;
