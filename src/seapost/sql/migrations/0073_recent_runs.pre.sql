-- Purpose: finds the last day's retirements and a schedule's latest runs in a long history, and blocks no appends
-- meanwhile (TSK-39, TSK-40). An interrupted build leaves an invalid index.
-- transaction: off
-- repeat: safe

do $$
declare
    v_index regclass;
begin
    for v_index in
        select i.indexrelid from pg_catalog.pg_index as i
        where not i.indisvalid and i.indexrelid in (
            pg_catalog.to_regclass('seapost.delivery_generation_retired'),
            pg_catalog.to_regclass('seapost.schedule_tick_latest'))
    loop
        execute format('drop index %s', v_index);
    end loop;
end $$;
create index concurrently if not exists delivery_generation_retired
    on seapost.delivery_generation (finished_at) where outcome = 'retired';
create index concurrently if not exists schedule_tick_latest on seapost.schedule_tick (seed, event_id);
