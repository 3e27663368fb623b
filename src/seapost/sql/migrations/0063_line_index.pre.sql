-- Purpose: indexes a long queue without blocking appends. An interrupted build leaves an invalid index.
-- transaction: off
-- repeat: safe

do $$
begin
    if exists (select from pg_catalog.pg_index as i
               where i.indexrelid = pg_catalog.to_regclass('seapost.delivery_ready_line') and not i.indisvalid) then
        drop index seapost.delivery_ready_line;
    end if;
end $$;
create index concurrently if not exists delivery_ready_line
    on seapost.delivery_ready (member_id, scheduled, standing, event_id) where standing is not null;
