-- Purpose: lets several applications share a database, and several producer databases share a consumer.

-- What each application last applied: its part of the active delivery set, and the payload schemas to compare with.
create table seapost.route_declaration (
    application text collate "C" primary key,
    declaration text not null,  -- JSON; jsonb cannot hold every string of a schema
    changed_at timestamptz not null
);

-- Producers number their delivery sets independently. A consumer keeps here those whose version is already taken in
-- delivery_set_version; they can be looked up, but never activated.
create table seapost.delivery_set_copy (
    definition_digest bytea primary key,
    registered_at timestamptz not null,
    source_release text not null,
    candidate bytea not null check (octet_length(candidate) <= 1048576),
    check (definition_digest = sha256(candidate))
);
create trigger immutable before update or delete on seapost.delivery_set_copy
    for each row execute function seapost.refuse_change();
create trigger keep before truncate on seapost.delivery_set_copy
    for each statement execute function seapost.refuse_change();
