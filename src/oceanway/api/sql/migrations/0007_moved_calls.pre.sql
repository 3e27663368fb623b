-- Purpose: what a window or call that is due is waiting for.

alter table api.call
    add column refunding_windows bigint[],  -- posted windows that must refund a lowered share first
    add column claimed_at timestamptz;  -- the first attempt to post it, until one succeeds
alter table api.spending_window add column claimed_at timestamptz;
