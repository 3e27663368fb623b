"""Retention's partitions do not make PostgreSQL plan each lookup by ID anew."""

import re

import pytest

from seapost import AlreadyEnqueued, Queue
from seapost.runtime import apply_routes
from tests.kit import old_events

pytestmark = pytest.mark.req("TSK-08")

# Partitioned tables, and the views that read one.
RELATIONS = """
with recursive reading (oid) as (
    select oid from pg_class where relnamespace = 'seapost'::regnamespace and relkind = 'p'
    union
    select w.ev_class from reading as r
    join pg_depend as d on d.refobjid = r.oid and d.classid = 'pg_rewrite'::regclass
    join pg_rewrite as w on w.oid = d.objid)
select c.relname from reading join pg_class as c using (oid)"""
FUNCTIONS = "select proname, prosrc, proconfig from pg_proc where pronamespace = 'seapost'::regnamespace"
VARIABLE = r"\b(?:[pv]_|new\.|old\.)"
LEFT_TO_THE_PLANNER = {"projection_follow_v1"}  # it looks up an ID only while its projection is stalled


def test_each_function_that_looks_up_an_id_chooses_its_kind_of_plan(lean_kernel):
    """A function without settings is inlined, so its callers choose."""
    functions = [(name, re.sub(r"--.*", "", body), settings) for name, body, settings in lean_kernel.rows(FUNCTIONS)]
    reads = rf"\b(?:from|join|update) seapost\.(?:{'|'.join(name for (name,) in lean_kernel.rows(RELATIONS))})\b"
    by_id = rf"event_id = {VARIABLE}|{VARIABLE}\w+ = \w+\.event_id"
    direct = {name for name, body, _ in functions if re.search(reads, body) and re.search(by_id, body)}
    inlined = "|".join(name for name, _, settings in functions if not settings and name in direct)
    found = {
        name: any(one.startswith("plan_cache_mode=") for one in settings)
        for name, body, settings in functions
        if settings and (name in direct or re.search(rf"seapost\.(?:{inlined})\({VARIABLE}", body))
    }
    assert found.keys() >= {"task_state", "outbox_is_known", "inbox_lookup_v1", *LEFT_TO_THE_PLANNER}
    assert {name for name, chooses in found.items() if not chooses} == LEFT_TO_THE_PLANNER


def test_polling_a_second_click_and_a_cancellation_are_planned_once(database, lean_kernel):
    """The server reports each run of its planner. Only the statement that calls the function needs one."""
    queue = Queue("lookups")

    @queue.task
    def export(number: int) -> None: ...

    apply_routes(queue, database.dsn)
    old_events.split(lean_kernel)
    assert lean_kernel.value("select count(*) from pg_inherits where inhparent = 'seapost.event'::regclass") > 1
    connection, plans = database.connect(), []
    connection.prepare_threshold = None
    connection.add_notice_handler(lambda notice: plans.append(notice.message_primary == "PLANNER STATISTICS"))

    def visit(number):
        job = export.using(unique=number).enqueue(connection, number)
        connection.execute("set local log_planner_stats = on; set local client_min_messages = log")
        plans.clear()
        with pytest.raises(AlreadyEnqueued):
            export.using(unique=number).enqueue(connection, number)
        answers = export.result(connection, job).state, export.cancel(connection, job)
        counted = sum(plans)
        connection.commit()
        return answers, counted

    # PostgreSQL plans a statement for its first five calls, before it considers a generic plan, and again whenever
    # another database's migration has emptied this session's caches.
    assert min(visit(number) for number in range(20)) == (("waiting", True), 3)
