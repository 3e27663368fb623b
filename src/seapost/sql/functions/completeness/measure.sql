-- Purpose: collects the inputs of a proof (ORD-05): both sources, unfinished mandatory deliveries, both anti-joins,
-- gaps, relevant quarantined deliveries, unsupported schemas, aggregates and the projection's tables. The caller
-- provides one snapshot for all of them.
-- Locks: none.
-- Errors: SP012 the transaction is not REPEATABLE READ; SP013 the version is not known.
create or replace function seapost.completeness_measure(p_name text, p_version text)
returns jsonb
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_version record;
    v_source record;
    v_receipts record;
    v_aggregates record;
    v_observations record;
    v_in_cutover boolean;
    v_is_same_set boolean;
begin
    if current_setting('transaction_isolation') not in ('repeatable read', 'serializable') then
        raise exception using errcode = 'SP012',
            message = 'a completeness proof must run in a REPEATABLE READ transaction';
    end if;
    select v.receipt_key, v.declared_digest into v_version from seapost.projection_version as v
    where v.projection_name = p_name and v.projection_version = p_version and v.receipt_key is not null;
    if not found then
        raise exception using errcode = 'SP013',
            message = 'the projection version is not registered with a receipt key',
            detail = format('%s version %s', p_name, p_version);
    end if;
    v_in_cutover := seapost.completeness_candidate(p_name, p_version) is not null;
    select * into v_source from seapost.completeness_source(p_name, p_version);
    select * into v_receipts from seapost.completeness_receipts(v_version.receipt_key);
    select * into v_aggregates from seapost.completeness_aggregates(p_name, p_version);
    select * into v_observations from seapost.completeness_observations(p_name, p_version);
    v_is_same_set := (v_source.member_count, v_source.set_digest) = (v_receipts.member_count, v_receipts.set_digest);
    return jsonb_build_object(
        'declaration', case when v_version.declared_digest = seapost.completeness_declared(p_name, p_version)
            then 'as_registered' else 'altered' end,
        'sources', jsonb_build_array(
            jsonb_build_object('kind', 'core_event', 'count', v_source.member_count, 'setDigest', v_source.set_digest),
            v_observations.accepted),
        'receipts', jsonb_build_object('count', v_receipts.member_count, 'setDigest', v_receipts.set_digest,
            'state', v_receipts.state),
        'observationReceipts', v_observations.receipts,
        'aggregates', jsonb_build_object('count', v_aggregates.member_count, 'setDigest', v_aggregates.set_digest,
            'state', case when v_aggregates.revisions = v_receipts.member_count
                and v_aggregates.member_count = (
                    select l.member_count from seapost.completeness_last_events(p_name, p_version) as l)
                and (not v_is_same_set or coalesce(v_source.places = v_aggregates.places, true))
                then 'consistent' else 'altered' end),
        'viewTables', seapost.completeness_tables(p_name, p_version),
        'unfinishedMandatoryDeliveries', case when v_in_cutover then 0
            else seapost.completeness_unfinished(p_name, p_version) end,
        'eventReceiptAntiJoin', case when v_is_same_set then 0
            else seapost.completeness_anti_join(p_name, p_version, v_version.receipt_key) end,
        'observationReceiptAntiJoin', v_observations.missing,
        'openGaps', seapost.projection_open_gaps(p_name, p_version),
        'affectingQuarantine', seapost.completeness_quarantined(p_name, v_version.receipt_key)
            + seapost.completeness_legacy_rows(p_name),
        'unsupportedSchema', seapost.completeness_unsupported(p_name, p_version))
        || seapost.completeness_beyond(p_name, p_version);
end $$;
