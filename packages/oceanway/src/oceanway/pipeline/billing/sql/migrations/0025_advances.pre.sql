-- Purpose: refunds that an account has received before the ledger has posted them.

-- A row is written under its account's lock. A foreign key would lock the reservation after the account.
create table billing.advance (
    billing_reservation_id text collate "C" primary key,
    billing_account_id text collate "C" not null,
    amount numeric not null  -- negative while an open reservation is below the cost that the account has paid
);
create index advance_account_idx on billing.advance (billing_account_id);
