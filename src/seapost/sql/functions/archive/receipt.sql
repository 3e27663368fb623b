-- Purpose: returns the exact text of the receipt that acknowledged a delivery. A standard receipt is rebuilt from its
-- event; another is read from the inbox of this database or from a restored archive. Null if this database has only its
-- digest.
-- Locks: none.
-- Errors: none.
create or replace function seapost.archive_receipt(
    p_member_id int, p_event_id uuid, p_event_digest bytea, p_receipt_digest bytea
)
returns text
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
declare
    v_member seapost.delivery_set_member;
    v_usual text[];
    v_text text;
begin
    select m.* into v_member from seapost.delivery_set_member as m where m.member_id = p_member_id;
    v_usual := seapost.delivery_usual_receipt(v_member.destination, v_member.consumer_name, v_member.projection_name,
        v_member.event_type, v_member.schema_version);
    v_text := v_usual[1] || encode(p_event_digest, 'hex') || '","eventId":"' || p_event_id || v_usual[2];
    if sha256(convert_to(v_text, 'UTF8')) = p_receipt_digest then
        return v_text;
    end if;
    select convert_from(i.receipt_candidate, 'UTF8') into v_text
    from seapost.inbox_receipts as i
    where i.event_id = p_event_id and i.receipt_digest = encode(p_receipt_digest, 'hex')
      and i.consumer in (v_member.consumer_name, (select v.receipt_key from seapost.projection_version as v
          where v.projection_name = v_member.projection_name and v.projection_version = v_member.projection_version));
    if found then
        return v_text;
    end if;
    return (select convert_from(r.receipt_candidate, 'UTF8') from seapost.restored_receipt as r
            where r.event_id = p_event_id and r.destination = v_member.destination
              and r.receipt_digest = p_receipt_digest);
end $$;
