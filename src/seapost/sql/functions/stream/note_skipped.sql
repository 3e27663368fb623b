-- Purpose: stores the revisions of a batch's events that the subscriber does not take, so that its projections can pass
-- over them (OPS-11). Does nothing in a database without a route to a projection.
-- Locks: those of projection_note_revisions_v1.
-- Errors: none; an envelope without a valid revision is ignored.
create or replace function seapost.stream_note_skipped(
    p_names text[], p_ignored text[], p_kinds text[], p_envelopes bytea[]
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if cardinality(p_kinds) = 0 or not exists (
        select from seapost.delivery_set_version as v
        join seapost.delivery_set_member as m on m.definition_id = v.definition_id
        where v.status = 'active' and m.projection_name is not null) then
        return;
    end if;
    perform seapost.projection_note_revisions_v1(
        array_agg(e.producer), array_agg(e.kind), array_agg(e.id), array_agg(e.revision::bigint), array_agg(e.type))
    from (
        select d.document ->> 'producer' as producer, d.document #>> '{aggregate,kind}' as kind,
            d.document #>> '{aggregate,id}' as id, d.document #>> '{aggregate,revision}' as revision,
            split_part(u.kind, ' ', 1) as type, u.ordinal
        from unnest(p_kinds, p_envelopes) with ordinality as u (kind, envelope, ordinal)
        cross join lateral seapost.completeness_document(u.envelope) as d (document)
        where not seapost.stream_is_wanted(u.kind, p_names, p_ignored)) as e
    where num_nulls(e.producer, e.kind, e.id) = 0 and e.revision ~ '^[1-9][0-9]{0,14}$'
    group by e.ordinal / 10000;
end $$;
