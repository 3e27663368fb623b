-- Purpose: the login that enqueues Django's tasks reads their results, and the one that runs them stores those.
grant execute on function seapost.task_read_v1 to seapost_producer;
grant execute on function seapost.task_return_v1 to seapost_consumer;
