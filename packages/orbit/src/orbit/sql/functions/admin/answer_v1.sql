-- Purpose: makes all submissions of a form one action (OPS-08). Without `p_answer`, the first caller gets null and must
--   act; the others get its answer, which is empty while it acts. It then passes its answer, or an empty one if it
--   failed, which frees the form. Answers older than a day are deleted.
-- Locks: the form's row; old rows, SKIP LOCKED
-- Errors: none
create or replace function orbit.admin_answer_v1(p_form uuid, p_answer text)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_answer is null then
        insert into orbit.console_answers (form) values (p_form) on conflict do nothing;
        if not found then
            return coalesce((select a.answer from orbit.console_answers as a where a.form = p_form), '');
        end if;
        delete from orbit.console_answers as a where a.form in (
            select o.form from orbit.console_answers as o where o.started_at < now() - interval '1 day'
            for update skip locked);
    elsif p_answer = '' then
        delete from orbit.console_answers as a where a.form = p_form;
    else
        update orbit.console_answers as a set answer = p_answer where a.form = p_form;
    end if;
    return null;
end $$;
