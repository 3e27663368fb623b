-- Purpose: a payment's discount and tax, how it named its account, its top-up, and what was posted for it by hand.

alter table api.payment_event
    add column discount numeric check (discount >= 0),  -- null if the event does not state it, like `tax`
    add column tax numeric check (tax >= 0),  -- added to the price, or included in it
    -- `metadata`, `reference` or `nothing`. Null for refunds and disputes, and in the checkouts of release 0.4.0.
    add column named_by text collate "C";

alter table api.payment
    drop constraint payment_amount_check,
    add constraint payment_amount_check check (amount >= 0),  -- a coupon can pay for everything
    add column top_up text collate "C",  -- the stored reference of its top-up
    add column credit numeric not null default 0,  -- granted for its discount
    add column awaits_checkout boolean not null default false,  -- booked from an intent, which states no tax
    add column part_of text collate "C" references api.payment (payment_id),  -- its events count as that payment's
    add column by_hand numeric not null default 0,  -- what entries before `checked_at` count toward Stripe's refunds
    add column checked_at timestamptz not null default '-infinity';
create index payment_account_idx on api.payment (account);
create index payment_part_idx on api.payment (part_of) where part_of is not null;

update api.payment as p
set top_up = case p.tenant when 'default' then '' else format('ow.api/%s|', p.tenant) end || p.payment_id
where p.amount is not null;

-- What is posted stays as it is: earlier entries count for exactly what Stripe's events did not take.
update api.payment as p
set checked_at = clock_timestamp(), by_hand = p.refunded + p.disputed + (
    select coalesce(sum(d.amount), 0) from billing.deposit as d
    where d.billing_account_id = p.account and d.origin_ref = p.top_up and strpos(d.deposit_ref, p.top_up || '|') > 0)
where p.refunded + p.disputed > 0;
