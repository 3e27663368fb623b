-- Purpose: the applied migrations of this schema, which every process checks at startup.
create view THIS_SCHEMA.schema_versions as
select m.number, m.name, m.phase, m.checksum, m.applied_at, m.release, m.finished_at
from THIS_SCHEMA.schema_migration as m;
