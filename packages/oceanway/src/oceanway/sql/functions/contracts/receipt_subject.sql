-- Purpose: returns the settlement dimension or attempt that a validation receipt is about. An index uses this, so its
--   result must never change.
-- Locks: none.
-- Errors: none.
create or replace function THIS_SCHEMA.contracts_receipt_subject(p_document bytea)
returns text
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(s.subject ->> 'settlementDimensionId', s.subject ->> 'executionAttemptId')
    from (select convert_from(p_document, 'UTF8')::jsonb -> 'subject' offset 0) as s (subject)
$$;
