-- Purpose: places a legal hold, which prevents purging until it is released or expires, and returns its ID. Pass
-- exactly the arguments of the scope: everything (none), event_type (type), aggregate (kind and ID) or event (ID).
-- Events already purged remain in their archive (RET-08).
-- Locks: the advisory lock "retention hold", which serializes it with purges.
-- Errors: SP013 invalid argument.
create or replace function seapost.retention_hold_v1(
    p_scope text, p_event_type text, p_aggregate_kind text, p_aggregate_id text, p_event_id uuid, p_until timestamptz,
    p_reason text, p_actor text
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
declare
    v_hold_id int;
begin
    perform seapost.audit_check_actor(p_actor);
    if p_reason is null or length(p_reason) not between 1 and 500 then
        raise exception using errcode = 'SP013', message = 'p_reason must have 1 to 500 characters';
    end if;
    if p_until <= seapost.clock_now() then
        raise exception using errcode = 'SP013', message = 'p_until must be in the future';
    end if;
    if p_scope is null or p_scope not in ('everything', 'event_type', 'aggregate', 'event')
       or (p_event_type is not null, p_aggregate_kind is not null, p_aggregate_id is not null, p_event_id is not null)
          <> (p_scope = 'event_type', p_scope = 'aggregate', p_scope = 'aggregate', p_scope = 'event') then
        raise exception using errcode = 'SP013',
            message = 'p_scope must be everything, event_type, aggregate or event, '
                'with exactly the arguments of that scope';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.retention.hold', 0));
    if p_scope = 'event' and seapost.retention_is_deleted_v1(p_event_id) is not false
       and not exists (select from seapost.event as e where e.event_id = p_event_id)
       and not exists (select from seapost.archive_file as f
                       where p_event_id between f.first_event_id and f.last_event_id) then
        raise exception using errcode = 'SP013',
            message = format('event %s has been deleted without an archive, so no legal hold can keep it', p_event_id);
    end if;
    insert into seapost.legal_hold (scope, event_type, aggregate_kind, aggregate_id, event_id, reason, placed_by,
        placed_at, hold_until)
    values (p_scope, p_event_type, p_aggregate_kind, p_aggregate_id, p_event_id, p_reason, p_actor,
        seapost.clock_now(), p_until)
    returning hold_id into v_hold_id;
    perform seapost.audit_append(p_actor, 'retention.hold',
        left(format('hold %s: %s', v_hold_id, p_reason), 500), null);
    return v_hold_id;
end $$;
