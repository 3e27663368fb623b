-- Purpose: delivery_claim_v5 without a quota for each member (CLM-01..03).
-- Locks: those of delivery_claim_v5.
-- Errors: those of delivery_claim_v5.
create or replace function seapost.delivery_claim_v4(
    p_destination text, p_limit int, p_owner text, p_lease interval,
    p_low timestamptz[] default null, p_suspects boolean default false, p_first_lane int default 0,
    p_bytes_max bigint default null, p_run_max int default 1, p_unfailed boolean default false
)
returns table (
    event_id uuid, attempt_id bigint, token uuid, attempt_number int, failure_count int, lost_count int, company int,
    member_id int, event_digest bytea, envelope bytea, available_at timestamptz, lane smallint, tenant text, run uuid
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select * from seapost.delivery_claim_v5(
        p_destination, p_limit, p_owner, p_lease, p_low, p_suspects, p_first_lane, p_bytes_max, p_run_max, p_unfailed);
end $$;
