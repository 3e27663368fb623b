-- Purpose: the state of each subscription, for `status` and metrics. `republish_since` is the time of the oldest
-- manifest that a repair needs, or null for all of them. The predecessors of a missing manifest are unknown, so its
-- repair begins at the last linked one. `ambiguous_types` are taken from the stream only because this database both
-- publishes them there and handles them. `state` is `exact_state`, but `gap` for `start_unknown`, `forked`, `late`,
-- `blocked`, `missed`, `upstream`, `restored` and `unserved`. The column `unserved` has the destinations where events
-- wait without a dispatcher, each with whether it still has a route. `disputed` describes the subscribers' settings
-- that disagree.
create view seapost.stream_subscriptions as
select * from seapost.stream_states_v1() as s (
    stream text collate "C", subscriber text collate "C", state text, start_at timestamptz, checked_at timestamptz,
    lag bigint, producers bigint, silent_producers bigint, missing_events bigint, missing_manifests bigint,
    awaited bigint, held bigint, unlisted bigint, unrouted_versions bigint, rejected bigint,
    republish_since timestamptz, late bigint, forked_keys bigint, unheard_producers text[], ambiguous_types text[],
    exact_state text, is_stopped boolean, missed jsonb, upstream text[], blocked_by text[], unserved jsonb,
    disputed text[]);
