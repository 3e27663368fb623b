-- Purpose: the outcome of each processed legacy row. An import uses it to find the remaining rows.
create view seapost.bootstrap_rows as
select r.migration_id, r.legacy_key, r.event_id, r.was_published,
       (array['taken', 'repeated', 'set_aside'])[r.outcome] as outcome
from seapost.bootstrap_row as r;
