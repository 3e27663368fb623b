-- Purpose: returns a source's partitioned tables in the order in which they are locked and detached. Claims and
-- settlements lock them in the same order. They are attached in reverse, because of the foreign keys at guard level
-- strict.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.retention_tables(p_source_kind text)
returns text[]
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_source_kind = 'event' then
        return array['delivery_attempt_finish', 'delivery_acknowledgement', 'publication', 'delivery_attempt_start',
            'delivery', 'event'];
    elsif p_source_kind = 'accepted_event' then
        return array['accepted_event'];
    end if;
    raise exception using errcode = 'SP013', message = 'p_source_kind must be event or accepted_event';
end $$;
