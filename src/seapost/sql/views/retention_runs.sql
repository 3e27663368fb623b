-- Purpose: each purge: actor, time, upper bound, retained events by reason, and the archives of the purged events
-- (SEC-05).
create view seapost.retention_runs as
select r.run_id, r.source_kind, r.border, r.state, r.actor, r.started_at, r.ended_at, r.examined_count,
       r.stay_counts, r.refusal, r.manifest_digests, cardinality(r.detached) as tables_left
from seapost.retention_run as r;
