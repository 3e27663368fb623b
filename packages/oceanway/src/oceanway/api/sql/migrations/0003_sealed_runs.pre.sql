-- Purpose: a run is sealed before its facts are purged, and then accepts no more corrections.

alter table api.run add column is_sealed boolean not null default false;

create trigger run_sealed before update on api.run
    for each row when (old.is_sealed and new.reports <> old.reports) execute function api.guard_sealed();
