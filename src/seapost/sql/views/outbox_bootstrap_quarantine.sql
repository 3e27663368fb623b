-- Purpose: legacy rows that could not be imported, with their raw bytes. `raw_bytes_sha256` is the hash of those bytes,
-- not an envelope digest (AMB-02).
create view seapost.outbox_bootstrap_quarantine as
select q.event_id, q.raw_bytes, q.classification, q.reason, encode(q.raw_bytes_sha256, 'hex') as raw_bytes_sha256,
       q.quarantined_at, v.delivery_set_version, b.source_name, b.source_table, q.legacy_key,
       q.event_type, q.schema_version
from seapost.bootstrap_quarantine as q
join seapost.bootstrap as b on b.migration_id = q.migration_id
join seapost.delivery_set_version as v on v.definition_id = b.definition_id;
