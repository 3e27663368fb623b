-- Purpose: outbox_append_prepared_v4 without options. It ships beside that version because OceanWay's functions call
-- it, and their schemas are upgraded separately.
-- Locks: those of outbox_append_prepared_v4.
-- Errors: those of outbox_append_prepared_v4.
create or replace function seapost.outbox_append_prepared_v1(p_envelopes bytea[], p_generated int[] default null)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return seapost.outbox_append_prepared_v4(p_envelopes, p_generated, null, null, null, null, null);
end $$;
