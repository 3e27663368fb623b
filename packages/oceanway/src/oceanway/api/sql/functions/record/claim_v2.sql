-- Purpose: stores the usage records whose IDs are new or undone. p_import is the ordinal of their import, or null.
-- Locks: the IDs in order, so a concurrent duplicate waits for the first request; then as review_follow and
--   limit_follow.
-- Errors: none.
-- Returns: only the exceptions. A row with just an ID: the ID is taken. With `run`: stored, but for this run, because
--   an undone run has the ID. With `horizon`: not stored, because IDs from before that time have expired.
create or replace function api.record_claim_v2(p_import integer, p_records json)
returns table (id text, run text, horizon timestamptz)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_given record;
    v_taken text[];
    v_late text[];
    v_horizon timestamptz;
    v_runs jsonb;
begin
    perform pg_logical_emit_message(true, 'oceanway', '');  -- a replay waits for synchronous standbys too
    select array_agg(r order by r.record_id) as records into v_given
    from json_populate_recordset(null::api.record, p_records) as r;
    with inserted as (
        insert into api.record as r (
            record_id, fingerprint, run_id, amount, occurred_at, import, likeness, row_numbers, row_text, ends_at)
        select g.record_id, g.fingerprint, g.run_id, g.amount, g.occurred_at, p_import, g.likeness, g.row_numbers,
            g.row_text, g.ends_at
        from unnest(v_given.records) as g
        on conflict do nothing returning r.record_id)
    select array(select g.record_id from unnest(v_given.records) as g except select i.record_id from inserted as i)
    into v_taken;
    if v_taken <> '{}' then
        with reused as (
            update api.record as r
            set fingerprint = g.fingerprint, amount = g.amount, occurred_at = g.occurred_at, import = p_import,
                likeness = g.likeness, row_numbers = g.row_numbers, row_text = g.row_text, ends_at = g.ends_at,
                run_id = case g.run_id when r.record_id then api.record_new_run(g.run_id, 'again') else g.run_id end
            from unnest(v_given.records) as g
            where r.record_id = any (v_taken) and r.record_id = g.record_id and r.fingerprint = ''
            returning r.record_id, r.run_id)
        select array(select unnest(v_taken) except select u.record_id from reused as u),
            (select jsonb_object_agg(u.record_id, u.run_id) from reused as u)
        into v_taken, v_runs;
    end if;
    -- Read after the insert: the horizon is raised before any ID is deleted.
    select h.occurred_at into strict v_horizon from api.record_horizon as h;
    v_late := array(
        select g.record_id from unnest(v_given.records) as g where g.occurred_at < v_horizon
        except select unnest(v_taken));
    if v_late <> '{}' then
        perform api.record_release_v1(v_late);
    end if;
    perform api.review_follow(array(select g.record_id from unnest(v_given.records) as g));
    perform api.limit_follow(  -- with the late ones, which their release has counted back
        array(select g.record_id from unnest(v_given.records) as g where g.record_id like '%/expired'
            except select unnest(v_taken)), -1);
    return query
    select unnest(v_taken), null::text, null::timestamptz
    union all select unnest(v_late), null, v_horizon
    union all select u.key, u.value, null from jsonb_each_text(v_runs - v_late) as u;
end $$;
