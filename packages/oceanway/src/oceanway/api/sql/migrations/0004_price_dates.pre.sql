-- Purpose: a price book version can have the time from which it applies.

alter table api.price_book add column effective_at timestamptz;
