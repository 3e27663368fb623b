-- Purpose: lets a projection version go without unusable events (`event`, by ID), revisions that it waits for in vain
-- (`revision`, as PRODUCER/KIND/ID/REVISION, or `all` for up to 10000 in its open gaps that have no event here), a lost
-- archive (`archive`, by name) or the legacy rows quarantined so far (`legacy_rows`, no subjects). Each waiver is
-- audited, and listed by every proof. `p_existing` are the revisions whose events a producer has: `all` leaves them
-- out, and naming one is refused. `lost_event`, by ID, lets the version keep an event that its producer has lost.
-- Returns the number of new waivers.
-- For `legacy_rows`, `p_existing` describes those at producers.
-- Locks: the advisory lock "projection claim" of the version, exclusive; the gaps of waived revisions.
-- Errors: SP013 invalid argument, or nothing to waive; SP034 a cutover has fixed the version's events.
create or replace function seapost.completeness_waive_v1(
    p_name text, p_version text, p_kind text, p_subjects text[], p_case_id text, p_actor text, p_existing text[]
)
returns bigint
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_key constant text := (select v.receipt_key from seapost.projection_version as v
                            where v.projection_name = p_name and v.projection_version = p_version);
    v_problem text;
    v_subject text;
    v_count bigint := 0;
begin
    perform seapost.audit_check_actor(p_actor);
    perform pg_advisory_xact_lock(seapost.projection_claim_key(p_name, p_version));
    v_problem := case
        when v_key is null then format('%s version %s is not registered', p_name, p_version)
        when (length(p_case_id) between 1 and 200) is not true then 'the case must have 1 to 200 characters'
        when (p_kind in ('event', 'revision', 'archive', 'legacy_rows', 'lost_event')
            and cardinality(p_subjects) <= 10000) is not true
            then 'p_kind must be event, revision, archive, legacy_rows or lost_event, with at most 10000 subjects'
        when p_kind = 'legacy_rows' and seapost.completeness_legacy_rows(p_name) = 0 and p_existing = '{}'
            then 'no legacy row counts against the projection'
        when p_kind = 'archive' and exists (select from unnest(p_subjects) as u (name)
                                            where (u.name ~ '^[a-z0-9][a-z0-9._-]{0,99}$') is not true)
            then 'an archive is waived by the name that the proof shows'
        when p_kind = 'revision' and p_subjects && p_existing then (
            select format('the producer has the event of %s; `seapost projection rebuild` fetches it once it is due',
                min(u.subject))
            from unnest(p_subjects) as u (subject) where u.subject = any (p_existing))
        when p_kind = 'revision' and p_subjects <> '{all}' then (
            select format('the version does not wait for %s', min(u.subject)) from unnest(p_subjects) as u (subject)
            where not exists (
                select from seapost.projection_gap as g
                where g.projection_name = p_name and g.projection_version = p_version and g.resolved_at is null
                  and concat_ws('/', g.producer, g.aggregate_kind, g.aggregate_id, g.expected_revision) = u.subject)
            having count(*) > 0)
        when p_kind = 'event' then (
            select format('event %s has been applied', min(i.event_id::text)) from seapost.inbox_receipt as i
            where i.consumer = v_key and i.event_id = any (p_subjects::uuid[]) having count(*) > 0) end;
    if v_problem is not null then
        raise exception using errcode = 'SP013', message = v_problem;
    elsif p_kind <> 'legacy_rows' and seapost.completeness_candidate(p_name, p_version) is not null then
        raise exception using errcode = 'SP034',
            message = 'a cutover has fixed the events of this version; abandon it first';
    end if;
    if p_kind = 'revision' and p_subjects = '{all}' then
        p_subjects := array(
            select concat_ws('/', g.producer, g.aggregate_kind, g.aggregate_id, g.revision)
            from (select g.*, generate_series(g.expected_revision, g.seen_revision - 1) as revision
                  from seapost.projection_gap as g
                  where g.projection_name = p_name and g.projection_version = p_version and g.resolved_at is null) as g
            where not exists (
                select from seapost.projection_revision_types(g.producer, g.aggregate_kind, g.aggregate_id, g.revision)
                    as t
                where t.event_id is not null
                   or split_part(t.event_type, '@', 1) <> all (seapost.projection_needed_types(p_name, p_version)))
              and (concat_ws('/', g.producer, g.aggregate_kind, g.aggregate_id, g.revision) = any (p_existing))
                  is not true
            limit 10000);
    end if;
    foreach v_subject in array case p_kind
        when 'legacy_rows' then array[array_to_string(
            format('%s rows', (select count(*) from seapost.bootstrap_quarantine)) || p_existing, ', ')]
        when 'lost_event' then p_subjects::uuid[]::text[]
        when 'event' then p_subjects::uuid[]::text[] else p_subjects end
    loop
        insert into seapost.projection_waiver (waived_at, event_id, projection_name, projection_version, kind, subject,
            case_id, actor)
        values (seapost.clock_now(), case p_kind when 'event' then v_subject end::uuid, p_name, p_version, p_kind,
            v_subject, p_case_id, p_actor)
        on conflict do nothing;
        continue when not found;
        v_count := v_count + 1;
        perform seapost.audit_append(p_actor, 'projection.waive',
            format('%s@%s: %s %s, case %s', p_name, p_version, p_kind, v_subject, p_case_id), null);
    end loop;
    insert into seapost.projection_waiver (waived_at, event_id, projection_name, projection_version, kind, subject,
        case_id, actor)  -- an archive's waiver covers those of its events that the index still has
    select seapost.clock_now(), t.event_id, p_name, p_version, 'event', t.event_id, p_case_id, p_actor
    from seapost.archive as a
    join seapost.archived_event as t on t.archive_id = a.archive_id
    join seapost.archived_kind as k on k.kind_id = t.kind_id
    where p_kind = 'archive' and a.source_id = any (p_subjects)
      and split_part(k.event_type, '@', 1) in (select unnest(seapost.projection_needed_types(p_name, p_version)))
      and not exists (select from seapost.cancelled_events as c where c.event_id = t.event_id)
      and not exists (select from seapost.inbox_receipt as i where i.consumer = v_key and i.event_id = t.event_id)
      and not exists (select from seapost.event as e where e.event_id = t.event_id)
      and not exists (select from seapost.accepted_event as e where e.event_id = t.event_id)
    on conflict do nothing;
    update seapost.projection_gap as g set resolved_at = greatest(now(), g.first_seen_at)
    where p_kind = 'revision' and g.projection_name = p_name and g.projection_version = p_version
      and g.resolved_at is null
      and concat_ws('/', g.producer, g.aggregate_kind, g.aggregate_id, g.expected_revision) = any (p_subjects);
    return v_count;
end $$;
