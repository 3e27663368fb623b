-- Purpose: the event types that have left an application's code, so that intake need not parse declarations (STR-08).

alter table seapost.route_declaration add column old_kinds text[] collate "C" not null default '{}';

update seapost.route_declaration as d set old_kinds = array(
    select array_to_string(m.pair, ' ')
    from regexp_matches(d.declaration, '[[]"([^"]+)", "([^"]+)", [{]"destinations": [[]"~', 'g') as m (pair));
