-- Purpose: a leased delivery's place in the queue, to which it returns if its consumer has no place for it.

alter table seapost.delivery_lease add column due_at timestamptz;
