-- Purpose: a chargeback takes a payment back even if it was refunded before, so the entries can add up to less than 0.

alter table billing.account drop constraint account_deposited_check;
