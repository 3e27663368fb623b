-- Purpose: what an account pays and owes for a run from the moment its usage is accepted, ahead of the ledger.

-- Rows are written under their account's lock. They outlive the ledger's lag, because a superseded report can arrive
-- at any time. The reservation may not exist yet.
create table billing.accepted_charge (
    billing_reservation_id text collate "C" not null,
    charge_dimension_key text collate "C" not null,
    billing_account_id text collate "C" not null,
    quantity numeric not null,
    unit_price numeric not null,
    paid numeric not null check (paid >= 0),
    waived numeric not null check (waived >= 0),  -- the rest of the cost is debt
    primary key (billing_reservation_id, charge_dimension_key),
    check (paid + waived <= quantity * unit_price)
);

alter table billing.advance add column debt numeric not null default 0;  -- accepted debt, less the ledger's
create index advance_debt_idx on billing.advance (billing_account_id) where debt <> 0;
