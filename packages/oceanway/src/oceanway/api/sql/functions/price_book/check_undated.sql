-- Purpose: precedes the publication of a version without a date (REF-64). If it changes a price of an undated book in
--   use, it can be a rise or a correction, which differ only for past usage. So a book that bills past usage needs a
--   date. For any other, the time is stored, and records from before it must name their version.
-- Locks: the book's row in price_change; the caller holds the book's name.
-- Errors: OW003 the version needs a date.
create or replace function api.price_book_check_undated(p_name text, p_version text, p_prices jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_versions constant bigint[] := array(select b.ordinal from api.price_book as b where b.name = p_name);
    v_bills_past boolean;
begin
    if exists (
        select from api.price_book as b where b.name = p_name and (b.version = p_version or b.effective_at is not null))
        or not exists (
            select from api.price_book_find(p_name, null, now()) as b cross join jsonb_each_text(b.prices) as u
            where u.value::numeric <> (p_prices ->> u.key)::numeric)
    then
        return;
    end if;
    -- The run of a usage record is closed at the time at which it expires. An undone one has no usage.
    -- A record that decides an expired call counts as that call.
    select bool_or((u.closed_at = u.expires_at and u.occurred_at < u.closed_at - interval '1 minute') is true
        and (u.id in (select r.run_id from api.record as r where r.record_id like '%/expired')) is not true)
    into v_bills_past
    from (
        select c.call_id as id, c.occurred_at, c.closed_at, c.expires_at, c.outcome, c.reports from api.call as c
        where c.price_book = any (v_versions)
        union all
        select a.run_id, a.occurred_at, a.closed_at, a.expires_at, a.outcome, a.reports from api.run as a
        where a.price_book = p_name) as u
    where u.outcome is null or u.reports -> -1 <> '{}';
    if v_bills_past then
        raise exception using errcode = 'OW003', message = 'effective_at: is required, because the version changes '
            'a price and the book bills past usage; give the day of the change, or for a correction the first day';
    elsif v_bills_past is not null or exists (select from api.usage_total as t where t.price_book = any (v_versions))
    then
        insert into api.price_change values (p_name, clock_timestamp())
        on conflict (name) do update set published_at = excluded.published_at;
    end if;
end $$;
