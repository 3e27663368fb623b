-- Purpose: undoes up to p_limit records of an import: corrects their runs to no usage, and frees their IDs. A run holds
--   records of one import only. Records whose run accepts no correction stay billed. Repeat it until the state is
--   `undone`. What had been charged for the runs is added to `returned`; cancelled debt is not.
-- Locks: the import; then its records, their calls, runs and accounts, each in order; then their windows.
-- Errors: none; an unknown import is ignored.
create or replace function api.import_undo_v1(p_tenant text, p_import text, p_limit integer)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_import api.import;
    v_ids text[];
    v_runs text[];
    v_run text;
    v_name text;
    v_undone text[] := '{}';
    v_freed text[];
    v_cost record;
begin
    select * into v_import from api.import as i where i.tenant = p_tenant and i.import_id = p_import for update;
    if not found then
        return;
    end if;
    select array_agg(m.record_id), array_agg(distinct m.run_id) into v_ids, v_runs
    from (
        select r.record_id, r.run_id from api.record as r
        where r.record_id = any (array(
            select k.record_id from api.record as k where k.import = v_import.ordinal limit p_limit))
        order by r.record_id for update) as m;
    perform from api.call as c where c.call_id = any (v_runs) order by c.call_id for no key update;
    perform from api.run as r where r.run_id = any (array(select unnest(api.call_run_ids(i)) from unnest(v_runs) as i))
    order by r.run_id for no key update;
    perform from billing.account as a
    where a.billing_account_id in (select c.account from api.call as c where c.call_id = any (v_runs)
        union select r.account from api.run as r where r.run_id = any (v_runs))
    order by a.billing_account_id for no key update;
    foreach v_run in array coalesce(v_runs, '{}') loop
        begin
            select r.currency, r.total - api.call_debt(v_run) as paid into v_cost
            from api.run_read_v2(array[v_run]) as r;
            perform api.run_report_v1(v_run, '{}', true);
            v_import.returned := v_import.returned || jsonb_build_object(v_cost.currency,
                (coalesce((v_import.returned ->> v_cost.currency)::numeric, 0) + v_cost.paid)::text);
            v_undone := v_undone || v_run;
        exception when sqlstate 'OW001' or sqlstate 'OW003' then
            v_import.refusal := sqlerrm;
        end;
    end loop;
    v_freed := array(
        select r.record_id from api.record as r where r.record_id = any (v_ids) and r.run_id = any (v_undone));
    -- A call that has its record's ID gives it up, so that the corrected record can be read and corrected by that ID.
    -- The ID is part of its window's digest. A run in the ledger cannot be renamed.
    for v_run in
        select c.call_id from api.call as c
        where c.call_id = any (v_freed) and c.call_id = any (v_undone) and c.run_due_at is null
          and not exists (select from api.run as a where a.run_id = c.call_id)
    loop
        update api.spending_window as w set due_at = case w.state when 'posted' then now() else w.due_at end
        from api.call as c where c.call_id = v_run and w.window_id = c.window_id;
        v_name := api.record_new_run(v_run, 'undone');
        update api.call as c set call_id = v_name where c.call_id = v_run;
        v_undone := array_replace(v_undone, v_run, v_name);
    end loop;
    insert into api.record (record_id, fingerprint, run_id, amount)
    select u.run, '', u.run, 0 from unnest(v_undone) as u (run) on conflict do nothing;
    perform api.record_release_v1(v_freed);
    update api.record as r set import = null where r.record_id = any (v_ids) and r.import is not null;
    update api.import as i
    set undone = i.undone + cardinality(v_freed), refusal = v_import.refusal, returned = v_import.returned,
        state = case when exists (select from api.record as r where r.import = i.ordinal) then 'undoing'
                     else 'undone' end,
        pending = array(
            select min(r.id) from api.run_read_v2(i.pending || v_undone) as r
            left join api.run as a on a.run_id = r.id
            where r.state = 'pending' group by coalesce(a.run_id, r.window_run))
    where i.ordinal = v_import.ordinal;
end $$;
