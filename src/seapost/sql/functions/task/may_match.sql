-- Purpose: for a search among arguments, false if the event is a job that certainly does not match. `p_narrowing` is
-- null, or has for some `type/kind` a regular expression that the payload of every match has, and the number of
-- positional arguments that can be shown. A job with more is kept, so that the count of those that could not be
-- searched does not depend on a masked value (SEC-18). A large job is kept too, so that a statement stays short.
-- So is one whose arguments are not stored as plain text: it has an escaped letter, JSON in a string, or Celery's
-- message. As alternatives in the regular expression, those signs would triple its cost.
-- The function has no settings, so that the planner inlines it.
-- Locks: none.
-- Errors: 2201B invalid regular expression.
create or replace function seapost.task_may_match(p_narrowing jsonb, p_event_type text, p_kind text, p_envelope bytea)
returns boolean
language sql
stable
as $$
    select case when p_narrowing ? (p_event_type || '/' || p_kind) and pg_catalog.octet_length(p_envelope) <= 8192 then
        pg_catalog.convert_from(pg_catalog.substr(p_envelope, pg_catalog.position(p_envelope, '"payload":')), 'UTF8')
            ~ (p_narrowing -> (p_event_type || '/' || p_kind) ->> 0)
        or pg_catalog.strpos(pg_catalog.convert_from(p_envelope, 'UTF8'), E'\\u') > 0
        or pg_catalog.strpos(pg_catalog.convert_from(p_envelope, 'UTF8'), '"args":{') > 0
        or pg_catalog.strpos(pg_catalog.convert_from(p_envelope, 'UTF8'), '"task":"celery:') > 0
        or ('{' || pg_catalog.convert_from(  -- the members before the payload are most of a small envelope
                pg_catalog.substr(p_envelope, pg_catalog.position(p_envelope, '"payload":')), 'UTF8'))::pg_catalog.json
            #> array['payload', 'args', p_narrowing -> (p_event_type || '/' || p_kind) ->> 1] is not null
    else true end
$$;
