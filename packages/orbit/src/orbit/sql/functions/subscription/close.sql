-- Purpose: closes a subscription permanently, which frees its slot and name and unblocks journal cleanup (P6-09).
--   Unacknowledged results are discarded only with p_discard. A null credential is an operator.
-- Locks: none; the caller holds the subscription row
-- Errors: OB017 already closed, OB020 unacknowledged results or expired history, OB026 reason
create or replace function orbit.subscription_close(
    p_credential_id text, p_subscription orbit.event_subscriptions, p_reason text, p_discard boolean
)
returns text
language plpgsql
as $$
declare
    v_new orbit.event_subscriptions;
begin
    perform orbit.audit_check_reason(p_reason);
    if p_subscription.closed_at is not null then
        raise exception using errcode = 'OB017',
            message = format('subscription %s is closed', p_subscription.subscription_id);
    end if;
    if p_discard is not true and (p_subscription.pending_count > 0 or (orbit.subscription_next_v1(
            p_subscription, orbit.stream_head(p_subscription.namespace_id))).sequence is not null) then
        raise exception using errcode = 'OB020', message = format(
            'subscription %s has unacknowledged results; consume them, or close it with the discard option',
            p_subscription.subscription_id);
    end if;
    -- After the journal, because cleanup moves the watermark before it deletes the results looked for above.
    if p_discard is not true and not p_subscription.legacy and p_subscription.cursor_sequence + 1 < (
            select l.retained_from_sequence from orbit.event_stream_locks as l
            where l.namespace_id = p_subscription.namespace_id) then
        raise exception using errcode = 'OB020', message = format(
            'subscription %s may have missed results, because its history has expired; '
            'close it with the discard option',
            p_subscription.subscription_id);
    end if;
    update orbit.event_subscriptions as s
    set status = 'DISABLED', closed_at = clock_timestamp(), revision = s.revision + 1, updated_at = clock_timestamp()
    where s.subscription_id = p_subscription.subscription_id
    returning s.* into v_new;
    perform orbit.audit_write(v_new.namespace_id, p_credential_id, 'event.subscription.closed', 'event_subscription',
        v_new.subscription_id, json_build_object('revision', v_new.revision, 'reason', p_reason,
            'cursor_sequence', v_new.cursor_sequence, 'pending_count', v_new.pending_count));
    return orbit.subscription_body(v_new);
end $$;
