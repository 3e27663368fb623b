-- Purpose: rejects changes to a subscription's immutable fields, a cursor that moves back, a revision change without a
--   change of status or owner (or the reverse), and any change after closing (SUB-20, SUB-21). A subscription can be
--   limited to one application once, at its cursor (AUT-17).
-- Locks: none.
-- Errors: 23001.
create or replace function orbit.guard_subscription()
returns trigger
language plpgsql
as $$
begin
    if (new.subscription_id, new.namespace_id, new.name, new.legacy,
            new.queue_id, new.types, new.from_sequence, new.max_pending, new.max_attempts)
            is distinct from
            (old.subscription_id, old.namespace_id, old.name, old.legacy,
            old.queue_id, old.types, old.from_sequence, old.max_pending, old.max_attempts)
        or (new.only_application_id, new.limited_after_sequence)
                is distinct from (old.only_application_id, old.limited_after_sequence)
            and (old.only_application_id is not null or new.limited_after_sequence is distinct from old.cursor_sequence)
        or new.cursor_sequence < old.cursor_sequence
        or new.revision <> old.revision + ((new.status, new.owner_credential_id, new.closed_at)
            is distinct from (old.status, old.owner_credential_id, old.closed_at))::int
        or old.closed_at is not null then
        raise exception using errcode = '23001', message = 'orbit: cannot change an immutable subscription field';
    end if;
    return new;
end $$;
