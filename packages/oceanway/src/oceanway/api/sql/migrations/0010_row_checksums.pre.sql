-- Purpose: recognizes an imported row whatever options it is read with.

alter table api.record
    add column row_numbers integer,  -- a checksum of the account and the numbers in the file's row
    add column row_text integer;  -- a checksum of that row's text
create index record_row_idx on api.record (row_numbers, occurred_at) where row_numbers is not null;
-- Of a row without an ID, release 0.3.0 stored nothing else that other options leave unchanged.
create index record_former_row_idx on api.record (occurred_at)
    where import is not null and row_numbers is null and record_id ~ '[|]row-[0-9a-f]{32}-[0-9]+$';
