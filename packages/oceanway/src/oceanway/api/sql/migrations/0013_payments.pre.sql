-- Purpose: the payments that Stripe has reported, and what each of its events said. Neither table is purged, because a
--   dispute can come at any time.

create table api.payment (
    payment_id text collate "C" primary key,  -- the payment intent, or the object of an event without one
    tenant text collate "C" not null default 'default',
    account text collate "C",  -- as stored; from the checkout, or from the operator who booked it
    amount numeric check (amount > 0),  -- of the top-up, in the account's currency; null until it is booked
    refunded numeric not null default 0,  -- the shares of `amount` that Stripe had taken back at the last booking
    disputed numeric not null default 0,
    cause text collate "C",  -- why something of it is not booked
    is_manual boolean not null default false,  -- dismissed although paid, so only an operator books it
    reported_at timestamptz not null default clock_timestamp(),  -- when its last new event arrived
    dismissed_at timestamptz
);
create index payment_unbooked_idx on api.payment (account) where cause is not null;

create table api.payment_event (
    event_id text collate "C" primary key,
    payment_id text collate "C" not null references api.payment (payment_id),
    kind text collate "C" not null
        check (kind in ('paid', 'unpaid', 'failed', 'refund', 'refund_total', 'dispute', 'unreadable')),
    subject text collate "C" not null,  -- the checkout, refund, charge or dispute
    currency text collate "C",
    amount numeric check (amount >= 0),  -- that was paid, or that the subject has taken back
    price numeric check (price >= 0),  -- of a checkout's items
    obstacle text collate "C",  -- why only an operator can book this checkout
    stage integer not null,  -- orders a subject's events of one second; a refund has 1 once it has failed
    subject_created_at timestamptz,  -- of a refund
    created_at timestamptz not null,
    received_at timestamptz not null default clock_timestamp()
);
create index payment_event_payment_idx on api.payment_event (payment_id);
create index payment_event_subject_idx on api.payment_event (subject);

create trigger payment_event_immutable before update or delete on api.payment_event
    for each row execute function billing.guard_reject_change();
