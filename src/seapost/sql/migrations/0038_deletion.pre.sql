-- Purpose: a retention policy that deletes events without archiving them (docs/decisions/0041).

alter table seapost.retention_setting
    add column deletes boolean not null default false,
    add column deleted_at timestamptz,  -- when a pass last examined every expired event, or the policy was chosen
    add column archives_required_by text check (length(archives_required_by) between 1 and 200);

alter table seapost.stream_source add column owed_from uuid;  -- its producer has published every event below this ID

create trigger deletion before insert on seapost.projection_version
    for each row execute function seapost.guard_projection_history();
create trigger deletion after update of status on seapost.delivery_set_version
    for each row when (new.status = 'active') execute function seapost.guard_projection_history();

-- Replacing the triggers' functions needs no lock on the event tables.
create or replace function seapost.refuse_change() returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if tg_op = 'DELETE' and tg_level = 'ROW' then
        if seapost.guard_is_expiring() then
            return old;
        end if;
    end if;
    raise exception using
        errcode = 'SP020',
        message = format('%s of %s is forbidden', lower(tg_op), tg_table_name),
        detail = 'stored facts are never changed or deleted';
end $$;

create or replace function seapost.quarantine_once() returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if not seapost.guard_is_expiring() and (old.acknowledged_at is not null or
       (new.event_id, new.attempt_id, new.quarantined_at, new.destination, new.reason, new.error_ref, new.event_digest)
       is distinct from
       (old.event_id, old.attempt_id, old.quarantined_at, old.destination, old.reason, old.error_ref, old.event_digest))
    then
        raise exception using errcode = 'SP020', message = 'a quarantine is immutable once acknowledged',
            detail = format('event %s, destination %s', old.event_id, old.destination);
    end if;
    return new;
end $$;

create or replace trigger immutable before update or delete on seapost.retention_run
    for each row when (not seapost.guard_is_expiring()) execute function seapost.keep_ended_run();
