"""`bootstrap run --finish` succeeds only if the old table can be dropped."""
# ruff: noqa: S608 - the queries are composed of this file's constants

import json
from dataclasses import replace

import psycopg
import pytest

from seapost.model.errors import InvalidSetting
from seapost.runtime import apply_routes
from seapost.upkeep.bootstrap import golden
from seapost.upkeep.bootstrap.backfill import Backfill
from seapost.upkeep.bootstrap.plan import plan
from tests.bootstrap import scene
from tests.bootstrap.scene import GOOD, write
from tests.kit import archives, builders
from tests.kit.builders import BILLING, PLACED, SEARCH, SHIPPED
from tests.kit.kernel import Kernel
from tests.kit.restores import SHOP, site

__all__ = ["site"]
pytestmark = pytest.mark.req("BOOT-09")

SECOND = replace(GOOD, id=2, revision=2)
VIEW = "public.shown"
ALL = "select * from public.old_outbox"


def outbox(**attributes):
    """The usual declaration with other attributes."""
    return type("Old", (scene.declared(),), attributes)()


def finish(database, *, accept_conflicts=False, **attributes):
    """Import and verify."""
    with scene.reading(database, outbox(**attributes)) as reading:
        work = Backfill(reading, actor="ann")
        work.run()
        return golden.finish(reading, work.migration, actor="ann", accept_conflicts=accept_conflicts)


def refusal(database, **options):
    """The only problem of a run, which must have left no evidence."""
    ended = finish(database, **options)
    assert ended.evidence is None
    (problem,) = ended.problems
    return problem


def accepted(database, **options):
    """What the evidence of a run lists as accepted."""
    ended = finish(database, **options)
    assert ended.problems == ()
    return [(one["name"], one["rows"]) for one in json.loads(ended.evidence).get("accepted", [])]


def view(kernel, query, kind="view", name=VIEW):
    """Create a view that the keeper may read."""
    kernel.run(f"create {kind} {name} as {query}; grant select on {name} to seapost_keeper")


def append(kernel, revision, kind="order", **changes):
    """New code appends an event with an explicit revision."""
    kernel.append(builders.envelope(aggregate={"kind": kind, "id": "order-1", "revision": revision}, **changes))


@pytest.fixture
def kernel(database):
    """Give an old table with two good rows."""
    made = scene.prepare(database)
    write(made, GOOD, SECOND)
    return made


@pytest.mark.parametrize(
    ("routes", "missing"),
    [
        ({"order.placed@2": (BILLING,), SHIPPED: (SEARCH,)}, "billing or search"),
        ({"order.placed@2": (BILLING,), PLACED: (SEARCH,)}, "billing;"),
    ],
)
def test_a_version_without_a_route_is_refused_before_anything_is_stored(database, kernel, routes, missing):
    """Also if only one destination lacks it. `unrouted` makes it a choice."""
    kernel.route("2", routes)
    with scene.reading(database) as reading:
        for step in (plan, lambda opened: Backfill(opened, actor="ann")):
            with pytest.raises(InvalidSetting, match=f"order.placed@1 would not be delivered.* to {missing}"):
                step(reading)
    assert kernel.count("bootstrap") == kernel.count("event") == 0
    events = scene.declared().events
    assert accepted(database, events=events, unrouted=(events["placed", "1"],)) == []


@pytest.mark.parametrize("attributes", [{"unrouted": "OrderPlaced"}, {"unrouted": (int,)}, {"partial": "no"}])
def test_a_wrong_exemption_is_named(attributes):
    """It must not be taken for consent."""
    with pytest.raises(InvalidSetting, match=f"Old.{next(iter(attributes))}: must be"):
        outbox(**attributes)


@pytest.mark.parametrize(("reached", "words"), [("mail", "any destination"), (SEARCH, BILLING)])
def test_events_imported_without_a_delivery_fail_the_finish(database, kernel, reached, words):
    """As an earlier release left them. Accepting conflicts does not cover them."""
    kernel.route("2", {"order.placed@2": (BILLING,), SHIPPED: (SEARCH,), PLACED: (reached,)})
    source = outbox()
    source.unrouted = tuple(source.events.values())
    with scene.reading(database, source) as reading:
        Backfill(reading, actor="ann").run()
    problem = refusal(database, accept_conflicts=True)
    assert problem[:2] == ("undelivered", 2)
    assert f"order.placed@1 have no delivery to {words}" in problem.message


def test_a_valid_row_of_a_late_type_needs_consent(database, kernel):
    """It is quarantined only because the delivery set was fixed before it appeared."""
    scene.take_over(database)
    write(kernel, replace(GOOD, id=3, revision=3, kind="shipped"))
    assert refusal(database)[:2] == ("late_event_type", 1)
    assert accepted(database, accept_conflicts=True) == [("late_event_type", 1)]


def test_a_row_corrected_after_its_quarantine_needs_consent(database, kernel):
    """Dropping the table would lose the correction."""
    scene.take_over(database)
    write(kernel, replace(GOOD, id=3, revision=0))
    with scene.reading(database, outbox()) as reading:
        Backfill(reading, actor="ann").run()
    kernel.run("delete from public.old_outbox where id = 3")
    write(kernel, replace(GOOD, id=3, revision=3))
    assert refusal(database)[:2] == ("corrected_rows", 1)
    assert accepted(database, accept_conflicts=True) == [("corrected_rows", 1)]


def test_a_revision_that_new_code_used_first(each_guard_database):
    """The plan foresees it, the row is quarantined, and deleting it from the old table hides nothing."""
    database = each_guard_database
    kernel = scene.prepare(database)
    write(kernel, GOOD, SECOND)
    append(kernel, 2)
    with scene.reading(database) as reading:
        assert plan(reading).counts == {"taken": 1, "revision_conflict": 1}
    problem = refusal(database, partial=True)
    assert problem[:2] == ("reused_revision", 1)
    assert "row 2: order 'order-1' revision 2) and are quarantined" in problem.message
    assert kernel.rows("select aggregate_revision from seapost.event order by 1") == [(1,), (2,)]
    kernel.run("delete from public.old_outbox where id = 2")
    assert refusal(database)[:2] == ("reused_revision", 1)
    assert accepted(database, accept_conflicts=True) == [("reused_revision", 1)]


def test_a_revision_that_new_code_used_after_the_import(database, kernel):
    """Lean guards store both events."""
    scene.take_over(database)
    append(kernel, 2)
    problem = refusal(database)
    assert problem[:2] == ("reused_revision", 1)
    assert "row 2: order 'order-1' revision 2) and are imported too" in problem.message
    assert accepted(database, accept_conflicts=True) == [("reused_revision", 1)]


def test_a_purge_hides_no_used_revision(database, kernel, tmp_path):
    """Neither of an imported row, nor of one that arrives later."""
    scene.take_over(database)
    append(kernel, 2)
    append(kernel, 3)
    archives.deliver(kernel)
    archives.export(database, tmp_path)
    archives.forget(kernel)
    assert kernel.count("event") == 0
    write(kernel, replace(GOOD, id=3, revision=3))
    quarantined, imported = finish(database).problems
    assert "(row 3: order 'order-1' revision 3) and are quarantined" in quarantined.message
    assert "(row 2: order 'order-1' revision 2) and are imported too" in imported.message


def test_other_revisions_are_no_conflict(database, kernel):
    """The next one, those of another kind or producer, and one that only the old table repeats."""
    write(kernel, replace(SECOND, id=3))
    append(kernel, 1, kind="refund")
    append(kernel, 2, producer="depot")
    append(kernel, 3)
    assert accepted(database) == []
    assert kernel.rows("select legacy_key from seapost.bootstrap_quarantine") == [("3",)]


@pytest.mark.parametrize("is_nested", [False, True])
def test_a_stale_materialized_view_is_named(database, kernel, is_nested):
    """Also under another view, and for a changed row. Nothing but a refresh helps."""
    name = 'public."Kept Rows"' if is_nested else VIEW
    view(kernel, ALL + " where coalesce(kind, '') not like '%{x}'", "materialized view", name)
    if is_nested:
        view(kernel, f"select * from {name}")
    write(kernel, replace(GOOD, id=3, revision=3))
    kernel.run("update public.old_outbox set sent_at = now() where id = 1")
    problem = refusal(database, table=VIEW, partial=True, accept_conflicts=True)
    assert problem[:2] == ("stale_view", 2)
    kernel.run(problem.message.split("`")[1])
    assert accepted(database, table=VIEW) == []
    assert kernel.count("event") == 3


COLUMNS = (
    "uuid, kind, version, order_id, revision, account, created_at, body, sent_at, sha256, set_version, set_schema,"
    " set_algorithm, set_digest"
)


@pytest.mark.parametrize(
    "query",
    [
        ALL + " where revision in (select n from public.known)",
        f"select id + 100 as id, {COLUMNS} from public.old_outbox where revision = 1",
        f"with w as ({ALL}) select w.* from w join public.known on n = revision",
        f"select distinct on (order_id) * from ({ALL}) as o order by order_id, id",
    ],
)
def test_rows_that_a_view_misses_are_counted(database, kernel, query):
    """By key, or by number if the key is computed. `partial` makes it a choice, which the evidence lists."""
    kernel.run("create table public.known as select 1 as n; grant select on public.known to seapost_keeper")
    view(kernel, query)
    problem = refusal(database, table=VIEW, accept_conflicts=True)
    assert problem[:2] == ("missed_rows", 1)
    assert "public.shown lacks 1 rows of public.old_outbox" in problem.message
    assert accepted(database, table=VIEW, partial=True) == [("missed_rows", 1)]


def test_a_view_need_not_show_imported_rows_or_a_whole_lookup_table(database, kernel):
    """Neither is lost with the old table."""
    kernel.run("create table public.known as select generate_series(1, 9) as n")
    kernel.run("grant select on public.known to seapost_keeper")
    view(kernel, "select o.* from public.old_outbox as o join public.known on n = revision where sent_at is null")
    assert accepted(database, table=VIEW) == []
    kernel.run("update public.old_outbox set sent_at = now() where id = 1")
    assert accepted(database, table=VIEW) == []


def test_a_view_that_cannot_be_checked_is_refused(database, kernel):
    """The login may read the view but not its table."""
    view(kernel, ALL)
    kernel.run("revoke select on public.old_outbox from seapost_keeper")
    problem = refusal(database, table=VIEW)
    assert problem.name == "source_unchecked"
    assert "with public.old_outbox; grant SELECT" in problem.message


def test_a_writer_behind_a_view_is_seen(database, kernel):
    """It locks only the table."""
    view(kernel, ALL)
    with psycopg.connect(database.dsn) as late:
        write(Kernel(late), replace(GOOD, id=3, revision=3))
        ended = finish(database, table=VIEW)
    assert (ended.writers, ended.evidence) == (1, None)


def test_row_security_that_can_hide_rows_is_named(database, kernel):
    """A policy that shows everything is enough, unless a restrictive one narrows it."""
    kernel.run("alter table public.old_outbox enable row level security")
    kernel.run("create policy one on public.old_outbox using (id = 1)")
    problem = refusal(database, accept_conflicts=True)
    assert problem.name == "row_security"
    assert "public.old_outbox can hide rows from seapost_keeper" in problem.message
    kernel.run("create policy every on public.old_outbox for select to seapost_keeper using (true)")
    kernel.run("create policy narrow on public.old_outbox as restrictive using (id = 1)")
    assert refusal(database).name == "row_security"
    kernel.run("drop policy narrow on public.old_outbox")
    assert accepted(database) == []
    assert kernel.count("event") == 2


def test_row_security_applies_to_the_owner_of_a_view(database, kernel):
    """Unless the view reads with its caller's rights."""
    view(kernel, ALL)
    kernel.run("alter table public.old_outbox enable row level security")
    kernel.run("create policy every on public.old_outbox to seapost_keeper using (true)")
    kernel.run("grant select on public.old_outbox to seapost_auditor; alter view public.shown owner to seapost_auditor")
    hidden, missed = finish(database, table=VIEW).problems
    assert "hide rows from seapost_auditor;" in hidden.message
    assert missed[:2] == ("missed_rows", 2)
    kernel.run("alter view public.shown set (security_invoker = on)")
    assert finish(database, table=VIEW, accept_conflicts=True).evidence is not None


OLD = """
from seapost.upkeep import LegacyOutbox
from shop import Changed


class Old(LegacyOutbox):
    name = "old"
    table = "public.old"
    columns = {"event_type": "kind", "aggregate_id": "key", "revision": "id", "occurred_at": "at", "payload": "body"}
    events = {"changed": Changed}
    destinations = ("billing",)
"""


@pytest.fixture
def shop(site):
    """Give a producer with two old rows, and a consumer with its own database."""
    (site.folder / "old.py").write_text(OLD)
    site.sql(
        site.producer,
        "create table public.old as select n as id, 'changed' as kind, 'a' as key, now() as at,"
        " json_build_object('step', 'a' || n) as body from generate_series(1, 2) as n",
    )
    return site


async def test_a_separate_consumer_needs_no_registration(shop):
    """It obtains the import's delivery set from the dispatcher, and new events continue the revisions."""
    assert (await shop.run("bootstrap run old:Old --finish")).code == 0
    shop.append("a3")
    async with shop.running("http"):
        await shop.drained()
    assert shop.sql(shop.consumer, "select step, revision from applied order by n") == [("a1", 1), ("a2", 2), ("a3", 3)]


@pytest.mark.scenario
async def test_a_separate_consumer_with_manual_registration(shop):
    """It gets nothing until the guide's command has run."""
    exec(SHOP.replace('Inbox("billing")', 'Inbox("billing", require_registration=True)'), shop.shop)  # noqa: S102
    assert (await shop.run("bootstrap run old:Old --finish")).code == 0
    async with shop.running("http"):
        await shop.until("select 1 from seapost.delivery_attempt_finish where error_ref = 'delivery_set_unregistered'")
    assert shop.applied() == []
    assert (await shop.run("routes apply shop:application --consumer --version bootstrap-1")).code == 0
    async with shop.running("http"):
        await shop.drained()
    assert shop.applied() == ["a1", "a2"]


async def test_the_command_names_a_conflict_and_accepts_it_on_request(shop):
    """New code was given revision 1 before the import."""
    shop.append("a-new")
    refused = await shop.run("bootstrap run old:Old --finish")
    assert (refused.code, [one["name"] for one in refused.document["problems"]]) == (7, ["reused_revision"])
    assert (await shop.run("bootstrap run old:Old --accept-conflicts")).code == 2
    done = await shop.run("bootstrap run old:Old --finish --accept-conflicts")
    assert (done.code, done.document["evidence"]["accepted"]) == (0, [{"name": "reused_revision", "rows": 1}])


@pytest.mark.scenario
async def test_a_replay_is_the_way_out_for_undelivered_events(shop):
    """Routing the version is not enough."""
    routes = (
        "from shop import *\nclass Next(seapost.Event, type='order.changed@2', producer='shop', aggregate='order'):\n"
    )
    routes += "    step: str\nonly = seapost.Application('shop')\nonly.route(Next, 'billing')\n"
    (shop.folder / "later.py").write_text(routes)
    (shop.folder / "before.py").write_text(OLD + "    unrouted = (Changed,)\n")
    assert (await shop.run("routes apply later:only")).code == 0
    assert (await shop.run("bootstrap run before:Old")).code == 0
    assert (await shop.run("routes apply shop:application")).code == 0
    assert (await shop.run("bootstrap run old:Old --finish")).code == 7
    replayed = await shop.run("destination replay billing --undelivered --case INC-1 --yes")
    assert replayed.code == 0, replayed
    assert (await shop.run("bootstrap run old:Old --finish")).code == 0
    await shop.deliver()
    assert shop.applied() == ["a1", "a2"]


async def test_routes_can_change_after_an_import(shop):
    """The import's delivery set is retired and has no activation time to sort by."""
    assert (await shop.run("bootstrap run old:Old")).code == 0
    for name in ("mail", "search"):
        shop.shop["application"].route(shop.shop["Changed"], name)
        apply_routes(shop.shop["application"], shop.producer.dsn)
    assert shop.sql(
        shop.producer, "select delivery_set_version from seapost.delivery_set_versions where status = 'active'"
    ) == [("3",)]
