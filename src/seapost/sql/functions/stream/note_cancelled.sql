-- Purpose: stores the events that a manifest lists as cancelled, and their revisions, so that projections can pass over
-- them (DLY-02). A projection may be added later, unless the database deletes its events. A database that would
-- have relayed such an event to another stream relays its cancellation, once.
-- Locks: the rows inserted; those of projection_note_revisions_v1.
-- Errors: none; an invalid entry is ignored.
create or replace function seapost.stream_note_cancelled(p_stream text, p_document jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if jsonb_typeof(p_document -> 'cancelled') is distinct from 'array' then
        return;
    end if;
    with listed as (
        select e.id::uuid as event_id, e.type, e.entry
        from (select d.document ->> 4 as id, d.document ->> 5 as type, u.entry
              from (select t.entry from jsonb_array_elements_text(p_document -> 'cancelled') as t (entry)
                    where t.entry ~ '^([0-9a-f]{2})+$' limit 1000) as u
              cross join lateral seapost.completeness_document(decode(u.entry, 'hex')) as d (document) offset 0) as e
        where e.id ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$'),
    unknown as (
        insert into seapost.stream_withdrawn as w (event_id) select l.event_id from listed as l
        on conflict do nothing returning w.event_id)
    insert into seapost.stream_cancellation (event_id, destination, entry)
    select l.event_id, m.destination, l.entry
    from listed as l
    join unknown as n on n.event_id = l.event_id
    join seapost.delivery_set_member as m
      on m.event_type = l.type and m.mandatory and m.expected_receipt_type = 'PublishReceipt'
    join seapost.delivery_set_version as v on v.definition_id = m.definition_id and v.status = 'active'
    join seapost.stream_filters as s on s.stream = p_stream
    where coalesce(m.destination = any (s.destinations), true)
      and coalesce(split_part(l.type, '@', 1) = any (s.event_types), true)
      and not exists (select from seapost.stream_chain as c where c.destination = m.destination and c.stream = p_stream)
    on conflict do nothing;
    if exists (select from seapost.retention_setting as t where t.deletes) then
        return;
    end if;
    perform seapost.projection_note_revisions_v1(array_agg(e.entry ->> 0), array_agg(e.entry ->> 1),
        array_agg(e.entry ->> 2), array_agg((e.entry ->> 3)::bigint), array_agg('seapost.cancelled@1'::text))
    from (select seapost.completeness_document(decode(u.entry, 'hex')) as entry
          from jsonb_array_elements_text(p_document -> 'cancelled') as u (entry)
          where u.entry ~ '^([0-9a-f]{2})+$' limit 1000) as e
    where num_nulls(e.entry ->> 0, e.entry ->> 1, e.entry ->> 2) = 0 and e.entry ->> 3 ~ '^[1-9][0-9]{0,14}$';
end $$;
