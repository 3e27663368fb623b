-- Purpose: the ranges of event IDs that a restore or failover can have lost: from the last sign of one incarnation to
-- the first of the next. A range starts ten minutes early, because an event gets its ID before it commits.
-- Locks: none.
-- Errors: none.
create or replace function seapost.incarnation_gaps()
returns table (low uuid, high uuid)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select seapost.archive_border(s.last_seen_at - interval '10 minutes'),
        coalesce(seapost.archive_border(s.next_at), 'ffffffff-ffff-ffff-ffff-ffffffffffff')
    from (select i.*, lead(i.first_seen_at) over (order by i.first_seen_at) as next_at
          from seapost.incarnation as i) as s
    where s.next_at is not null or s.identity <> seapost.incarnation_identity()
$$;
