-- Purpose: the usage above a share, in these units.
-- Locks: none.
-- Errors: none.
create or replace function api.call_excess(p_usage jsonb, p_share jsonb, p_units text[])
returns jsonb
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(jsonb_object_agg(u.key, trim_scale(e.quantity)::text), '{}')
    from jsonb_each_text(p_usage) as u
    cross join lateral (values (u.value::numeric - coalesce((p_share ->> u.key)::numeric, 0))) as e (quantity)
    where e.quantity > 0 and u.key = any (p_units)
$$;
