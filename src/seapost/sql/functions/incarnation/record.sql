-- Purpose: records that the current incarnation is in use, at most once a minute.
-- Locks: an advisory lock, tried once; the incarnation row.
-- Errors: none.
create or replace function seapost.incarnation_record()
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_identity constant text := seapost.incarnation_identity();
begin
    if current_setting('transaction_isolation') = 'read committed' and not exists (
        select from seapost.incarnation as i
        where i.identity = v_identity and i.last_seen_at > v_now - interval '1 min')
    then
        if pg_try_advisory_xact_lock(hashtextextended('seapost.incarnation', 0)) then
            insert into seapost.incarnation (first_seen_at, last_seen_at, identity) values (v_now, v_now, v_identity)
            on conflict (identity) do update set last_seen_at = v_now;
        end if;
    end if;
end $$;
