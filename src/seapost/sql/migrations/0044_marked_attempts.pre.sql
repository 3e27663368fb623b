-- Purpose: tells the failed attempts whose reference says if they may have taken effect from those of releases up to
-- 0.3.0, which gave a cancelled call the same reference as one that never started.

alter table seapost.delivery_attempt_finish add column is_marked boolean;
