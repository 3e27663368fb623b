-- Purpose: calls delivery_claim_v2 without a byte limit (CLM-01..03).
-- Locks: those of delivery_claim_v2.
-- Errors: SP012 wrong isolation level (suspects), SP013 invalid argument.
create or replace function seapost.delivery_claim_v1(
    p_destination text, p_limit int, p_owner text, p_lease interval,
    p_low timestamptz[] default null, p_suspects boolean default false, p_first_lane int default 0
)
returns table (
    event_id uuid, attempt_id bigint, token uuid, attempt_number int, failure_count int, lost_count int, company int,
    member_id int, event_digest bytea, envelope bytea, available_at timestamptz, lane smallint
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query
    select * from seapost.delivery_claim_v2(
        p_destination, p_limit, p_owner, p_lease, p_low, p_suspects, p_first_lane, null);
end $$;
