-- Purpose: a price book version stores the rules by which usage objects are read, and the model's context length.

alter table api.price_book
    add column rules smallint not null default 2 check (rules between 1 and 3),
    add column is_rules_assumed boolean not null default false,  -- nobody named them, and no upgrade showed them
    add column context_tokens bigint check (context_tokens > 0);

-- While the rules are assumed, an account is billed a unit from nested counts or from separate reports, not from both.
create table api.unit_source (
    account text collate "C" not null,
    price_book text collate "C" not null,
    unit text collate "C" not null,
    is_separate boolean not null,
    primary key (account, price_book, unit)
);

-- Each version keeps the rules of the release that billed it until now. Functions are replaced after the migrations,
-- so this one exists only if that release was 0.3.0.
update api.price_book set rules = 1 where to_regproc('api.price_book_publish_v2') is null;
