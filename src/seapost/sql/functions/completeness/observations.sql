-- Purpose: returns the count, set digest and checksum state of a projection's accepted observations and of this
-- version's receipts for them, and the number of observations without a receipt (REF-52).
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_observations(p_name text, p_version text)
returns table (accepted jsonb, receipts jsonb, missing bigint)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select
        jsonb_build_object('kind', 'accepted_observation', 'count', o.n,
            'setDigest', seapost.completeness_set_digest(o.n, o.a, o.b),
            'state', seapost.completeness_written('observation', p_name, true, o.n, o.written)),
        jsonb_build_object('count', r.n,
            'setDigest', seapost.completeness_set_digest(r.n, r.a, r.b),
            'state', seapost.completeness_written(
                'observation_receipt', p_name || '@' || p_version, true, r.n, r.written)),
        o.missing
    from (
        select count(*) as n,
            sum(hash_record_extended(row (o.observation_id, o.digest), 1)) as a,
            sum(hash_record_extended(row (o.observation_id, o.digest), 2)) as b,
            sum(hash_record_extended(row (o.observation_id, o.accepted_at, o.digest), 1)) as written,
            count(*) filter (where not exists (
                select from seapost.observation_receipt as i
                where i.projection_name = p_name and i.projection_version = p_version
                  and i.observation_id = o.observation_id and i.observation_digest = o.digest)) as missing
        from seapost.accepted_observation as o where o.projection_name = p_name) as o
    cross join (
        select count(*) as n,
            sum(hash_record_extended(row (i.observation_id, i.observation_digest), 1)) as a,
            sum(hash_record_extended(row (i.observation_id, i.observation_digest), 2)) as b,
            sum(hash_record_extended(row (i.observation_id, i.observation_digest, i.applied_at), 1)) as written
        from seapost.observation_receipt as i
        where i.projection_name = p_name and i.projection_version = p_version) as r
$$;
