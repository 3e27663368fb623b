-- Purpose: when the hold of a stream that the provider broke is released. Earlier reviews keep theirs until decided.

alter table api.review add column held_until timestamptz;  -- `held` becomes 0 then; null if only a decision ends it
create index review_held_until_idx on api.review (held_until)
    where held_until is not null and held > 0 and run_id is null;
