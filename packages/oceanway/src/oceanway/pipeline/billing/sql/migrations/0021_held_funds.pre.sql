-- Purpose: funds that are taken from the available balance before they have a reservation: the holds of open calls and
--   the cost of the calls in open spending windows.

alter table billing.account add column held numeric not null default 0 check (held >= 0);
