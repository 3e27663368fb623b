-- Purpose: stores the events that a manifest lists as cancelled, and their revisions, so that projections can pass over
-- them (DLY-02). A projection may be added later, unless the database deletes its events.
-- Locks: those of projection_note_revisions_v1.
-- Errors: none; an invalid entry is ignored.
create or replace function seapost.stream_note_cancelled(p_document jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if jsonb_typeof(p_document -> 'cancelled') is distinct from 'array' then
        return;
    end if;
    insert into seapost.stream_withdrawn (event_id)
    select e.id::uuid
    from (select seapost.completeness_document(decode(u.entry, 'hex')) ->> 4 as id
          from jsonb_array_elements_text(p_document -> 'cancelled') as u (entry)
          where u.entry ~ '^([0-9a-f]{2})+$' limit 1000) as e
    where e.id ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$'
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
