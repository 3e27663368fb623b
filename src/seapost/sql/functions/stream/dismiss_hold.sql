-- Purpose: ends a stream's holds for stream_dismiss_v1, and returns the number of events, or of keys for `forked`.
-- Streams share keys, so forks end in all of them, and an event is skipped in all. stream_lost_revision makes a
-- destination sort the new events after the lost ones that it has yet to finish.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_dismiss_hold(p_stream text, p_what text)
returns bigint
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_count bigint;
begin
    if p_what = 'late' then
        with skipped as (
            delete from seapost.stream_event as e
            where e.event_id in (select l.event_id from seapost.stream_event as l
                                 where l.stream = p_stream and l.hold = 'late')
            returning e.event_id, e.stream),
        marked as (
            insert into seapost.stream_mark (event_id, stream, mark)
            select s.event_id, s.stream, 'skipped' from skipped as s on conflict do nothing)
        select count(distinct s.event_id) into v_count from skipped as s;
        return v_count;
    end if;
    update seapost.stream_event as e  -- the end of a fork does not excuse a late event, so release checks again
    set hold = case when p_what = 'order' then 'passed' end, place = e.held_place, held_place = null
    where case p_what when 'forked' then e.hold = 'forked' else e.hold = 'late' and e.stream = p_stream end;
    get diagnostics v_count = row_count;
    if p_what = 'forked' then
        insert into seapost.stream_lost_revision (event_id, revision, order_key)
        select k.event_id, k.revision, k.order_key from seapost.stream_key as k
        where k.key_hash in (select f.key_hash from seapost.stream_fork as f) on conflict do nothing;
        insert into seapost.stream_lost_revision (event_id, revision, order_key)  -- for destinations that come later
        select e.event_id, k.revision, k.order_key
        from seapost.stream_fork as f
        cross join lateral (select seapost.archive_border(greatest(f.lost_after, 'epoch')),
            seapost.archive_border(f.forked_at)) as b (low, high)
        cross join lateral (
            select e.event_id, e.event_type, e.schema_version from seapost.event as e
            where e.event_id between b.low and b.high
            union all
            select a.event_id, t.event_type, t.schema_version
            from seapost.archived_event as a join seapost.archived_kind as t on t.kind_id = a.kind_id
            where a.event_id between b.low and b.high) as e
        cross join lateral seapost.ordering_key_of(e.event_id) as k
        where f.key_hash = '' and f.lost_after is not null and e.event_type || ' ' || e.schema_version in (
            select t.kind from seapost.stream_taken as t where t.stream = f.stream)
        on conflict do nothing;
        with ended as (delete from seapost.stream_fork as f returning f.key_hash)
        select count(distinct e.key_hash) filter (where e.key_hash <> '') into v_count from ended as e;
    end if;
    return v_count;
end $$;
