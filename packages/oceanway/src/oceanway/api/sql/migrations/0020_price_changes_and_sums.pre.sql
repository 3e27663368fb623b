-- Purpose: undated changes of price, the markup of imported prices, and the ends and API keys of imported sums.

create table api.price_change (  -- the last version without a date that changed a price of a book in use
    name text collate "C" primary key,  -- as stored
    published_at timestamptz not null
);

alter table api.price_book_import add column markup numeric;  -- in percent; null if it is unknown
-- Checksums of the API keys and projects of its sums, by heading. Null if the import has no sums.
alter table api.import add column keys jsonb;
alter table api.record add column ends_at timestamptz;  -- of an imported sum, if its file shows that
