-- Purpose: a tenant's calls and whole runs in [p_start, p_end), newest first, that come after the position
--   (p_after_at, p_after_id). A null filter matches all; p_tags matches those that have all of these tags. The state
--   `expired` matches that outcome, until a record bills the usage. For the console, `review` and `unanswered` match
--   the served and the unanswered calls in review, and `final` the settled ones that are neither.
-- Locks: none.
-- Errors: none.
create or replace function api.run_list_v1(
    p_tenant text, p_account text, p_start timestamptz, p_end timestamptz, p_tags jsonb, p_state text,
    p_after_at timestamptz, p_after_id text, p_limit integer
)
returns table (
    id text, account text, price_book text, price_book_version text, units text[], currency text, state text,
    outcome text, usage jsonb, reserved numeric, total numeric, lines jsonb, occurred_at timestamptz,
    expires_at timestamptz, error text, window_run text, tags jsonb
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_custom_plan
as $$
declare
    v_start constant timestamptz := coalesce(p_start, '-infinity');
    v_end constant timestamptz := coalesce(p_end, 'infinity');
    v_after constant timestamptz := coalesce(p_after_at, 'infinity');
    v_is_review constant boolean := p_state in ('review', 'unanswered');
    v_state constant text :=
        case when p_state = 'final' then 'settled' when v_is_review then 'expired' else p_state end;
    v_books constant bigint[] := array(select b.ordinal from api.price_book as b where b.tenant = p_tenant);
begin
    return query
    with page as (
        (select c.call_id as id, c.occurred_at from api.call as c
         where c.price_book = any (v_books) and (p_account is null or c.account = p_account)
           and c.occurred_at >= v_start and c.occurred_at < v_end and c.occurred_at <= v_after
           and (c.occurred_at < v_after or c.call_id < p_after_id) and (p_tags is null or c.tags @> p_tags)
           and (p_state is null or (c.outcome is null) = (p_state = 'open'))
           and (v_is_review is not true or exists (
               select from api.review as v
               where v.call_id = c.call_id and v.run_id is null
                 and (v.cause = 'unanswered') = (p_state = 'unanswered')))
           and (p_state is distinct from 'final'
               or not exists (select from api.review as v where v.call_id = c.call_id and v.run_id is null))
           and (p_state is null or p_state = 'open' or v_state = case
               when v_state = 'expired' then case when not exists (
                   select from api.record as e where e.record_id = c.call_id || '/expired') then c.outcome end
               when c.run_due_at is not null or c.is_reduced
                   or exists (select from api.run as a where a.run_id = c.call_id)
               then (select r.state from api.call_read(c.call_id) as r) else 'settled' end)
         order by c.occurred_at desc, c.call_id desc limit p_limit)
        union all
        (select a.run_id, a.occurred_at from api.run as a
         where a.tenant = p_tenant and a.charges is null and (p_account is null or a.account = p_account)
           and a.occurred_at >= v_start and a.occurred_at < v_end and a.occurred_at <= v_after
           and (a.occurred_at < v_after or a.run_id < p_after_id) and (p_tags is null or a.tags @> p_tags)
           and not exists (select from api.call as c where c.call_id = api.run_call_id(a.run_id))
           and (p_state is null or (a.outcome is null) = (p_state = 'open'))
           and v_is_review is not true
           and case when p_state = 'expired' then a.outcome = 'expired' and not exists (
                   select from api.record as e where e.record_id = a.run_id || '/expired')
               else (select p_state is null or r.state = v_state from api.run_read(a.run_id) as r) end
         order by a.occurred_at desc, a.run_id desc limit p_limit)
        order by 2 desc, 1 desc limit p_limit)
    select r.* from api.run_read_v2(array(select p.id from page as p)) as r
    order by r.occurred_at desc, r.id collate "C" desc;
end $$;
