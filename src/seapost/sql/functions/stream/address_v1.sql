-- Purpose: records that the replay job with this key will be a republication, for one subscriber or, if `p_subscriber`
-- is null, for all. Call it before starting the job.
-- Locks: the row inserted.
-- Errors: SP013 the key is null or already has a job.
create or replace function seapost.stream_address_v1(p_key text, p_subscriber text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_key is null or exists (select from seapost.redelivery_job as j where j.idempotency_key = p_key) then
        raise exception using errcode = 'SP013', message = 'p_key must be the key of a job that has not started';
    end if;
    insert into seapost.stream_republication (idempotency_key, subscriber) values (p_key, coalesce(p_subscriber, '*'))
    on conflict (idempotency_key) do update set subscriber = excluded.subscriber;
end $$;
