-- Purpose: the expensive part of a full proof: counts the rows that disagree with their stored bytes or with related
-- rows. Purged events have no bytes here and are not checked, although they remain part of the source.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_rehash(p_name text, p_version text, p_key text)
returns bigint
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select seapost.completeness_rehash_events() + seapost.completeness_rehash_producers(p_name, p_version)
        + seapost.completeness_rehash_deliveries(p_name, p_version)
        + (select count(*)
           from seapost.inbox_receipt as i
           cross join lateral (select seapost.completeness_document(i.receipt_candidate) as document offset 0) as d
           where i.consumer = p_key
             and (d.document ->> 'eventId', d.document ->> 'eventEnvelopeSha256',
                  d.document ->> 'projectionName', d.document ->> 'projectionVersion')
                 is distinct from (i.event_id::text, encode(i.event_digest, 'hex'), p_name, p_version))
$$;
