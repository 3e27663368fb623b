-- Purpose: the server's rights on batch calls and negative acknowledgements.
grant execute on function orbit.task_submit_batch_v2, orbit.attempt_confirm_batch_v3, orbit.delivery_release_v1
    to orbit_server;
