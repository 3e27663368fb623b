-- Purpose: refunds, voids, promotional credit and its expiry are signed entries beside the top-ups, so an account's
--   `deposited` remains the sum of its entries.

alter table billing.deposit
    add column kind text collate "C" not null default 'top_up',
    add column origin_ref text collate "C",  -- the top-up or credit that a negative entry takes back
    add column occurred_at timestamptz,  -- its date on statements, if not `booked_at`
    add column expires_at timestamptz,  -- of credit
    drop constraint deposit_amount_check,
    add constraint deposit_amount_check check ((scale(amount) <= 27) is true and (
        (kind in ('top_up', 'credit') and amount > 0) or (kind in ('refund', 'void', 'expiry') and amount < 0)
    )) not valid;
