-- Purpose: the price book versions that `prices import` has published. All others are the seller's own.

create table api.price_book_import (
    name text collate "C" not null,  -- as stored
    version text collate "C" not null,
    primary key (name, version)
);
