-- Purpose: finds open debt and open reservations without a scan, and keeps why a work item was last postponed.

create index reservation_debt_idx on billing.reservation (billing_account_id) where exposure_open > 0;
create index reservation_open_idx on billing.reservation (admitted_at, run_id) where state = 'open';

-- Meaningful while retry_count is positive; a new generation resets that.
alter table billing.finalization_fence add column retry_reason text collate "C";
alter table billing.catch_up_fence add column retry_reason text collate "C";
