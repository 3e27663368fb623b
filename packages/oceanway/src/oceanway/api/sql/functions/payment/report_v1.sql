-- Purpose: takes one of Stripe's events once, and books its payment. p_tenant and p_account are those that the event
--   names; metadata goes before a checkout's reference.
-- Locks: the payment; as seapost.outbox_ingest_v2; the account.
-- Errors: OW003 an event of another type; as seapost.outbox_ingest_v2.
-- Returns: as payment_book.
create or replace function api.payment_report_v1(p_envelope bytea, p_tenant text, p_account text)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_document constant jsonb := convert_from(p_envelope, 'UTF8')::jsonb;
    v_event api.payment_event;
begin
    if v_document ->> 'eventType' is distinct from 'payment.reported@1' then
        raise exception using errcode = 'OW003', message = 'a payment needs an event of type payment.reported@1';
    end if;
    v_event := jsonb_populate_record(v_event, v_document -> 'payload');
    v_event.event_id := v_document #>> '{payload,stripe_event}';
    insert into api.payment (payment_id) values (v_event.payment_id) on conflict do nothing;
    perform from api.payment as p where p.payment_id = v_event.payment_id for no key update;
    if seapost.outbox_ingest_v2('stripe', convert_to(v_event.event_id, 'UTF8'), p_envelope, p_compare_content => false)
        is not null
    then
        v_event.received_at := clock_timestamp();
        insert into api.payment_event values (v_event.*) on conflict do nothing;  -- Seapost's message IDs can expire
        if found then
            update api.payment as p set reported_at = v_event.received_at where p.payment_id = v_event.payment_id;
            update api.payment as p set tenant = p_tenant, account = p_account
            where p.payment_id = v_event.payment_id and p.top_up is null and p_tenant is not null
              and (v_event.named_by = 'metadata' or not exists (
                  select from api.payment_event as e where e.payment_id = p.payment_id and e.named_by = 'metadata'));
        end if;
    end if;
    return api.payment_book(v_event.payment_id, null, false);
end $$;
