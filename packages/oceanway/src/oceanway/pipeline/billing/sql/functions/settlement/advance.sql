-- Purpose: applies one settlement input event (TX-28): advances the watermark and schedules the resulting work.
--   `p_input` is the event's payload. Modes: `unbound`, watermark only, as there is no reservation yet (CAT-07);
--   `held`, watermark only, as the finalization has an open case (CAT-04); `finalization`, schedule the next generation
--   of the finalization (CAT-03); `catch_up`, schedule the next generation of the dimension's catch-up (CAT-05). An
--   input equal to the watermark does not move it (AMB-07).
-- Locks: those of settlement_lock.
-- Errors: OW001 the watermark has a different input at this state version; OW002 the watermark, a revision or the phase
--   has changed; OW003 an unknown mode; those of finalization_fence_schedule_v1 and catch_up_schedule.
create or replace function billing.settlement_advance(
    p_input jsonb, p_expected_inbox_revision bigint, p_mode text, p_expected_revision bigint,
    p_trigger bytea, p_work bytea, p_superseded bytea
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_dimension constant text := p_input #>> '{settlementEconomicIdentity,settlementDimensionId}';
    v_reservation constant text := p_input ->> 'billingReservationId';
    v_phase text;
begin
    select case when f.state = 'finalized' then 'catch_up'
                when f.state = 'reconciliation_required' then 'held' else 'finalization' end
    into v_phase from billing.finalization_fence as f where f.billing_reservation_id = v_reservation for no key update;
    if p_mode is null or p_mode not in ('unbound', 'held', 'finalization', 'catch_up') then
        raise exception using errcode = 'OW003',
            message = 'the settlement input mode must be unbound, held or a known phase';
    elsif p_mode <> coalesce(v_phase, 'unbound') then
        raise exception using errcode = 'OW002', message = 'the finalization phase has changed';
    end if;
    perform billing.settlement_move(v_dimension, p_input, p_expected_inbox_revision);
    if p_mode = 'finalization' then
        insert into billing.catch_up_fence (settlement_dimension_id, billing_reservation_id)
        values (v_dimension, v_reservation)
        on conflict (settlement_dimension_id) do nothing;
        perform billing.finalization_fence_schedule_v1(p_expected_revision, p_trigger, p_work, p_superseded);
    elsif p_mode = 'catch_up' then
        perform billing.dimension_open(v_dimension, v_reservation, p_input, 0, '{"state": "none"}');
        perform billing.catch_up_schedule(p_work, p_expected_revision, p_superseded);
    end if;
end $$;
