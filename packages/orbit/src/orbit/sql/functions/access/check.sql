-- Purpose: orbit.access_check_holder for an operation that finishes no attempt. The planner inlines it.
-- Locks: none.
-- Errors: OB001 token, OB002 namespace, OB003 application, OB004 action.
create or replace function orbit.access_check(p_token_sha256 bytea, p_action text)
returns orbit.credentials
language sql
stable
as $$ select orbit.access_check_holder(p_token_sha256, p_action, null) $$;
