-- Purpose: the source of a manifest or heartbeat. A new branch continues the source of the branch before it, and a new
-- chain that of a producer with the same names that has been quiet since: a restore then shows as a fork. As soon as
-- two branches of a source overlap in time, they are two producers, and the later one gets a source of its own.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_trace(p_stream text, p_document jsonb)
returns uuid
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_chain constant uuid := p_document ->> 'chain';
    v_began constant timestamptz := coalesce(p_document #>> '{branch,at}', 'epoch');
    v_at constant timestamptz := coalesce(p_document ->> 'at', p_document ->> 'sentAt', '-infinity');
    v_own seapost.stream_branch;
    v_first seapost.stream_branch;
begin
    update seapost.stream_branch as b set last_at = greatest(b.last_at, v_at)
    where (b.chain_id, b.began_at, b.stream) = (v_chain, v_began, p_stream) returning b.* into v_own;
    if not found then
        insert into seapost.stream_branch (chain_id, began_at, last_at, stream, source_id)
        values (v_chain, v_began, v_at, p_stream, coalesce(
            (select b.source_id from seapost.stream_branch as b where b.chain_id = v_chain and b.stream = p_stream
             order by b.began_at = (p_document #>> '{branch,after}')::timestamptz is true desc, b.began_at limit 1),
            (select c.chain_id from seapost.stream_source as c
             join seapost.stream_branch as b on b.source_id = c.chain_id and b.stream = c.stream
             where c.stream = p_stream and c.heard_at is not null and c.names <> '{}'
               and to_jsonb(c.names) = p_document #> '{branch,of}'
             group by c.chain_id having max(b.last_at) < v_began order by max(b.last_at) limit 1),
            v_chain))
        returning * into v_own;
    end if;
    select b.* into v_first from seapost.stream_branch as b
    where b.source_id = v_own.source_id and b.stream = p_stream
      and (b.began_at < v_began and v_began < b.last_at or v_began < b.began_at and b.began_at < v_own.last_at)
    order by b.began_at limit 1;
    if not found then
        return v_own.source_id;
    end if;
    perform seapost.stream_split(case when v_first.began_at < v_began then v_first else v_own end);
    return (select b.source_id from seapost.stream_branch as b
            where (b.chain_id, b.began_at, b.stream) = (v_chain, v_began, p_stream));
end $$;
