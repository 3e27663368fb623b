-- Purpose: why a worker's delete_after_days was last refused, and until when `status` says so (RET-05).

alter table seapost.retention_setting add column refusal text, add column refused_until timestamptz;
