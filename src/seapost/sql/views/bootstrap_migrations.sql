-- Purpose: legacy outbox imports, each with its delivery set and latest evidence, if any.
create view seapost.bootstrap_migrations as
select b.migration_id, b.source_name, b.source_table, v.delivery_set_version, b.started_at,
       c.legacy_key as cursor_key, c.moved_at,
       e.evidence, encode(e.evidence_digest, 'hex') as evidence_sha256, e.recorded_at as evidence_at
from seapost.bootstrap as b
join seapost.delivery_set_version as v on v.definition_id = b.definition_id
join seapost.bootstrap_cursor as c on c.migration_id = b.migration_id
left join lateral (
    select e.evidence, e.evidence_digest, e.recorded_at from seapost.bootstrap_evidence as e
    where e.migration_id = b.migration_id order by e.evidence_id desc limit 1) as e on true;
