-- Purpose: which entries by hand an operator has declared separate from a payment's refunds and disputes.

alter table api.payment add column separate tstzmultirange not null default '{}';  -- contains their `booked_at`

update api.payment as p set separate = multirange(tstzrange(null, p.checked_at, '(]'))
where p.by_hand = 0 and p.checked_at > '-infinity' and p.refunded + p.disputed > 0;
