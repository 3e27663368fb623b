-- Purpose: the console shows price books with the auditor's login. Runs after grants.sql.
grant execute on function api.price_book_list_v4 to oceanway_auditor;
