-- Purpose: finds recent charges and open exposures without a scan. An interrupted build leaves an invalid index, so each
--   index is dropped first.
-- transaction: off
-- repeat: safe

drop index concurrently if exists billing.ledger_entry_charge_idx;
create index concurrently ledger_entry_charge_idx on billing.ledger_entry (booked_at) where kind = 'settle';

drop index concurrently if exists billing.ledger_entry_account_charge_idx;
create index concurrently ledger_entry_account_charge_idx on billing.ledger_entry (billing_account_id, booked_at, entry_id)
    include (amount) where kind = 'settle';

drop index concurrently if exists billing.dimension_state_open_case_idx;
create index concurrently dimension_state_open_case_idx on billing.dimension_state (exposure_case_ref)
    where exposure_state = 'open';
