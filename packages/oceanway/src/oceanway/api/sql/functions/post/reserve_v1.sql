-- Purpose: turns held funds into the reservation of the run that post_begin_v1 has created.
-- Locks: as billing.admission_from_held.
-- Errors: as billing.admission_from_held.
create or replace function api.post_reserve_v1(
    p_manifest bytea, p_amount numeric, p_currency text, p_trigger bytea, p_work bytea
)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    select billing.admission_from_held(p_manifest, p_amount, p_currency, p_trigger, p_work)
$$;
