-- Purpose: tells a subscriber that catches up from one that has stopped (STR-04). `checked_at`, by which messages
-- become overdue, now stays behind while the broker has older messages to read.

alter table seapost.stream_subscription add column fetched_at timestamptz;  -- the last read of the broker
