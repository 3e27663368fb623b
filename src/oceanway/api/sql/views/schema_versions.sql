-- Purpose: the applied migrations of this schema.
create view api.schema_versions as
select m.number, m.name, m.phase, m.checksum, m.applied_at, m.release, m.finished_at
from api.schema_migration as m;
