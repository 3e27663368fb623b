-- Purpose: since when a window or call that is due has been waiting.

alter table api.call add column claimed_at timestamptz;  -- the first attempt to post it, until one succeeds
alter table api.spending_window add column claimed_at timestamptz;
