-- Purpose: applied migrations, which each process uses to check that it supports the schema.
create view seapost.schema_versions as
select m.number, m.name, m.phase, m.checksum, m.applied_at, m.release, m.finished_at
from seapost.schema_migration as m;
