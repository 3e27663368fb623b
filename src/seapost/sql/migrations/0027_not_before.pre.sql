-- Purpose: keeps the time for which a delivery was scheduled, so that its latency counts from then.

alter table seapost.delivery add column not_before timestamptz;  -- null: due at once
