-- Purpose: closes a call as expired, but keeps its reservation until a record bills or waives it. If the call has
--   already expired, its reservation is taken again. The cause `unanswered` keeps no reservation, and a broken stream
--   keeps it no longer than an open call would. A whole run becomes a call, and keeps no reservation, because the
--   pipeline releases it. The provider's count replaces a call's interim report. A repetition changes nothing.
-- Locks: the call or run, then the account.
-- Errors: OW001 as run_end.
create or replace function api.review_open_v2(
    p_call text, p_cause text, p_detail text, p_usage text, p_is_broken boolean
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
    v_held numeric;
    v_until timestamptz;
begin
    select * into v_call from api.call as c where c.call_id = p_call for no key update;
    if not found then
        perform api.run_end(p_call, 'expired');
        perform api.call_from_run(a) from api.run as a
        where a.run_id = p_call and not exists (select from api.call as c where c.call_id = p_call);
        select * into strict v_call from api.call as c where c.call_id = p_call for no key update;
    elsif v_call.outcome is null and v_call.is_interim and p_usage is not null then
        update api.call as c set reports = '[]', is_interim = false where c.call_id = p_call;
    end if;
    v_until := case when p_is_broken then v_call.expires_at end;
    v_held := case when p_cause = 'unanswered' or v_until <= now() or v_call.units is not null then 0
        else v_call.reserved end;
    if not exists (select from api.record as r where r.record_id = p_call || '/expired') then
        insert into api.review as v (call_id, account, cause, detail, usage, held, held_until)
        values (p_call, v_call.account, p_cause, p_detail, p_usage, v_held, v_until)
        on conflict (call_id) do update
        set cause = p_cause, detail = p_detail, usage = p_usage, held = v_held, held_until = v_until
        where v.cause = 'expired' and v.run_id is null;
        if found then  -- before the close, which would let the credit behind the hold expire
            perform billing.account_hold(v_call.account, v_held, false);
        end if;
    end if;
    perform api.run_end(p_call, 'expired');
end $$;
