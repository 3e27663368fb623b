-- Purpose: makes all submissions of a form one action (RTY-06). Without `p_answer`, the first caller gets null and must
-- act; the others get its answer, which is empty while it acts. It then passes its answer, or an empty one if it
-- failed, which frees the form. Answers older than a day are deleted.
-- Locks: the form's row; old rows, SKIP LOCKED.
-- Errors: none.
create or replace function seapost.console_answer_v1(p_form uuid, p_answer text)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_answer is null then
        insert into seapost.console_answer (form) values (p_form) on conflict do nothing;
        if not found then
            return coalesce((select a.answer from seapost.console_answer as a where a.form = p_form), '');
        end if;
        delete from seapost.console_answer as a where a.form in (
            select o.form from seapost.console_answer as o where o.started_at < now() - interval '1 day'
            for update skip locked);
    elsif p_answer = '' then
        delete from seapost.console_answer as a where a.form = p_form;
    else
        update seapost.console_answer as a set answer = p_answer where a.form = p_form;
    end if;
    return null;
end $$;
