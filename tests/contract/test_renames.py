"""Renamed applications, destinations and consumers are planned, and the reference on routes's steps are safe."""

import json
import re
import textwrap
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta

import pytest
from pydantic import create_model

import seapost
from seapost import ContractError, Destination, runtime
from seapost.cli.main import run
from seapost.testing import run_until_idle
from tests.kit.backends import backends
from tests.kit.eventually import eventually
from tests.kit.kernel import Kernel
from tests.kit.tree import ROOT

pytestmark = pytest.mark.req("SET-17", "KEY-07")
BILLING = Destination("billing", ordered=True)
CURRENT = None


def event(name="order.placed@1", step=int):
    """A new event class without a producer name, as each release defines it."""
    return create_model("OrderPlaced", __base__=seapost.Event, __cls_kwargs__={"type": name}, step=(step, ...))


def app(name, *destinations, kind=None, **options):
    """An application with one event class."""
    application = seapost.Application(name, **options)
    application.route(kind or event(), *destinations or [BILLING])
    return application


def append(database, application, step, **options):
    """Append to one key, as a process that runs this application."""
    [kind] = application.events
    with database.connect() as connection:
        seapost.append(connection, kind(step=step), **{"key": "o1", "revision": "next"} | options)


def deliver(database, inbox):
    """Deliver what is due to a new inbox; return all steps that have been applied, in order."""
    connection = database.connect(autocommit=True)
    connection.execute("create table if not exists public.applied (n serial, step int)")
    connection.execute("grant all on public.applied, public.applied_n_seq to public")
    insert = "insert into public.applied (step) values (%s)"
    inbox.consumer(event())(lambda transaction, placed: transaction.execute(insert, (placed.step,)) and None)
    run_until_idle(database, inbox)
    return [step for (step,) in connection.execute("select step from public.applied order by n")]


def guide(heading):
    """The code blocks of a section of the reference on routes."""
    section = (ROOT / "docs/reference/routes.md").read_text().split(f"### {heading}\n")[1].split("\n#")[0]
    return [textwrap.dedent(text) for text in re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)]


def defined(code):
    """The names that a Python block of the guide defines."""
    exec(code, names := {"seapost": seapost, "OrderPlaced": event()})  # noqa: S102 - our own guide
    return names


@pytest.fixture
def cli(database, monkeypatch, capsys):
    """Run commands, in which `shop:NAME` is a given application; return the last one's exit code and output."""
    monkeypatch.setenv("SEAPOST_DATABASE_DSN", database.dsn)

    def call(lines, **names):
        code = 0
        for line in lines.strip().splitlines():
            assert code == 0, capsys.readouterr()
            capsys.readouterr()
            if found := re.search(r"shop:(\w+)", line):
                monkeypatch.setitem(globals(), "CURRENT", names[found[1]])
            code = run(re.sub(r"shop:\w+", f"{__name__}:CURRENT", line).split()[1:])
        return code, "".join(capsys.readouterr())

    return call


@pytest.fixture
def planned(cli):
    """The renames in an application's plan. `--check` must fail if there are any."""

    def plan(application):
        code, text = cli("seapost routes plan shop:a --check --json", a=application)
        found = {(one["kind"], one["old"], one["new"]) for one in json.loads(text)["renames"]}
        assert code == 7 or not found
        return found

    return plan


@pytest.fixture
def shop(database):
    """An applied application with one pending event."""
    database.route(application := app("shop"))
    append(database, application, 1)
    return application


@pytest.mark.parametrize("name", ["order.placed@1", "order.placed@2"])
def test_a_renamed_application_cannot_restart_revisions(database, shop, cli, planned, name):
    """The command and `apply_routes` refuse it, even if the old name was retired first."""
    store = app("store", kind=event(name))
    assert planned(store) == {("application", "shop", "store"), ("producer", "shop", "store")}
    assert 'set producer="shop" on OrderPlaced' in cli("seapost routes plan shop:a", a=store)[1]
    assert cli("seapost routes apply shop:a --exclusive", a=store)[0] != 0
    database.route(seapost.Application(shop.name))
    with pytest.raises(ContractError, match="would restart at 1"):
        runtime.apply_routes(store, database.dsn)
    assert planned(store) == {("producer", "shop", "store")}


def test_a_changed_producer_name_is_refused_unless_it_is_in_use(database, shop):
    """An installation that already runs under the new name can still deploy."""
    changed = app(shop.name, producer="store")
    with pytest.raises(ContractError, match="producer shop to store"):
        database.route(changed)
    append(database, changed, 2)
    assert runtime.apply_routes(changed, database.dsn).breaking


def test_a_renamed_application_cannot_stall_a_projection(database):
    """Explicit revisions have no counter, but a projection stores them by producer."""
    view = Destination("view", projection=seapost.ProjectionTarget("orders", "1"))
    shop, users, store = (app(name, view, producer=name) for name in ("shop", "users", "store"))
    database.route(shop)
    database.route(users)
    append(database, shop, 1, revision=1)
    with pytest.raises(ContractError, match="producer shop to store"):
        database.route(store)


def test_a_second_application_can_join(database, shop, cli, planned):
    """It is asked once, and only about an event type that it shares."""
    shipping, imports = app("shipping", "mail", kind=event("order.shipped@1")), app("imports")
    assert planned(shipping) == set()
    database.route(shipping)
    database.route(app("analytics", "warehouse", producer="shop"))
    assert cli("seapost routes apply shop:a --accept-breaking", a=imports)[0] == 0
    for one in (shop, shipping, imports):
        assert cli("seapost routes apply shop:a\nseapost routes plan shop:a --check", a=one)[0] == 0


def test_the_guide_renames_an_application_during_a_rolling_deploy(database, shop, cli, planned):
    """Old and new processes share the counters, and the new name takes over the routes and the recorded schemas."""
    code, commands = guide("Rename an application")
    names = defined(code)
    store = names["application"]
    assert planned(store) == {("application", "shop", "store")}
    changed = app("store", kind=event(step=str), producer="shop")
    assert "/payload/step" in cli("seapost routes plan shop:a", a=changed)[1]
    assert cli(commands, **names)[0] == 0
    for step, process in enumerate((store, shop, store), start=2):
        database.route(process)
        append(database, process, step)
    assert cli(commands + "seapost routes plan shop:application --check", **names)[0] == 0
    revisions = database.connect().execute("select producer, aggregate_revision from seapost.outbox_events")
    assert sorted(revisions) == [("shop", number) for number in (1, 2, 3, 4)]
    assert deliver(database, seapost.Inbox("billing")) == [1, 2, 3, 4]
    assert runtime.apply_routes(seapost.Application("store"), database.dsn).removed


@pytest.mark.req("KEY-01")
@pytest.mark.parametrize("consumer", ["billing", "invoicing"])
def test_the_guide_renames_a_destination_without_reordering(database, shop, cli, planned, consumer):
    """Applying it directly is refused. With the steps, each event is applied once, after the old backlog."""
    blocks = guide("Rename a destination or consumer")
    route, activate, inbox, resume = (re.sub(r'(consumer=|Inbox\()"billing"', rf'\1"{consumer}"', b) for b in blocks)
    names = defined(route)
    assert planned(names["application"]) == {("destination", "billing", "invoicing")}
    with pytest.raises(ContractError, match="seapost destination pause invoicing"):
        runtime.apply_routes(names["application"], database.dsn)
    append(database, shop, 2)
    assert cli(activate, **names)[0] == 0
    append(database, shop, 3)
    assert deliver(database, defined(inbox)["inbox"]) == []
    assert deliver(database, seapost.Inbox("billing")) == [1, 2]
    assert cli(resume + "seapost routes plan shop:application --check", **names)[0] == 0
    assert deliver(database, defined(inbox)["inbox"]) == [1, 2, 3]


@pytest.mark.parametrize("state", ["pending", "scheduled", "leased", "quarantined", "acknowledged"])
def test_a_consumer_is_not_renamed_over_a_backlog(database, planned, state):
    """The new inbox would refuse deliveries that were routed to the old name."""
    database.route(shop := app("shop", "billing"))
    append(database, shop, 1, not_before=datetime.now(UTC) + timedelta(days=1) if state == "scheduled" else None)
    kernel = Kernel(database.connect(autocommit=True))
    claims = [] if state == "pending" else kernel.claim()
    if settle := {"quarantined": kernel.quarantine, "acknowledged": kernel.acknowledge}.get(state):
        assert settle(*claims) == []
    renamed = app("shop", Destination("billing", consumer="invoicing"))
    assert planned(renamed) == {("consumer", "billing", "invoicing")}
    with nullcontext() if state == "acknowledged" else pytest.raises(ContractError, match='consumer="billing"'):
        database.route(renamed)


def test_the_backlog_includes_an_append_that_commits_during_the_apply(database, sessions):
    """The destination looks empty until activation has waited for the append."""
    database.route(shop := app("shop"))
    producer, operator = sessions(database)
    [kind] = shop.events
    producer.call(lambda session: seapost.append(session, kind(step=1), key="o1", revision="next"))
    applying = operator.start_call(lambda _: runtime.apply_routes(app("shop", "invoicing"), database.dsn))
    kernel = Kernel(database.connect(autocommit=True))
    eventually(lambda: backends(kernel.connection, "wait_event = 'advisory'"), what="activation to wait")
    producer.commit()
    with pytest.raises(ContractError, match="billing to invoicing"):
        applying.result()


def test_a_consumer_under_a_second_destination_is_reported(database, shop, planned):
    """Its receipts name the first one. Other new destinations are not renames."""
    second = Destination("invoicing", consumer="billing")
    assert planned(app(shop.name, BILLING, "search")) == set()
    assert planned(app(shop.name, BILLING, second)) == {("destination", "billing", "invoicing")}
    [warning] = runtime.apply_routes(app(shop.name, BILLING, second), database.dsn).warnings
    assert "can never acknowledge at invoicing" in warning


@pytest.mark.parametrize("consumer", ["billing", "invoicing"])
def test_a_rename_that_removes_the_old_name_first_loses_nothing(database, cli, planned, consumer):
    """The second apply is refused. Its advice delivers the event that was appended in between, once and in order."""
    both, only_search = app("shop", BILLING, "search"), app("shop", "search")
    renamed = app("shop", Destination("invoicing", consumer=consumer, ordered=True), "search")
    for step, application in enumerate((both, only_search), start=1):
        database.route(application)
        append(database, application, step)
    assert planned(renamed) == {("destination", "billing", "invoicing")}
    with pytest.raises(ContractError, match="routed to neither") as refusal:
        runtime.apply_routes(renamed, database.dsn)
    assert planned(both) == set()
    database.route(both)
    [replay] = re.findall("`(seapost destination replay .*?)`", str(refusal.value))
    assert cli(f"{replay} --since 2020-01-01 --case OPS-1 --yes")[0] == 0
    assert deliver(database, seapost.Inbox("billing")) == [1, 2]
    database.route(renamed)
    append(database, renamed, 3)
    assert deliver(database, seapost.Inbox(consumer, destination="invoicing")) == [1, 2, 3]


def test_a_consumer_is_not_renamed_over_a_backlog_in_two_steps(database, planned):
    """Removing the destination first does not hide its deliveries to the old name."""
    database.route(shop := app("shop", "billing", "search"))
    append(database, shop, 1)
    database.route(app("shop", "search"))
    renamed = app("shop", Destination("billing", consumer="invoicing"), "search")
    assert planned(renamed) == {("consumer", "billing", "invoicing")}
    with pytest.raises(ContractError, match='consumer="billing"'):
        database.route(renamed)


@pytest.mark.parametrize(("consumer", "risk"), [("billing", "ack_invalid"), ("invoicing", "applied twice")])
def test_a_rename_that_adds_the_new_name_first_is_reported(database, shop, planned, consumer, risk):
    """The removal of the old name is not refused, because that would only prolong the overlap."""
    new = Destination("invoicing", consumer=consumer, ordered=True)
    database.route(app("shop", BILLING, new))
    assert planned(shop) == set()
    assert planned(app("shop", new)) == {("destination", "billing", "invoicing")}
    [warning] = runtime.apply_routes(app("shop", new), database.dsn).warnings
    assert risk in warning
    assert planned(app("shop", new)) == set()


@pytest.mark.parametrize("consumer", ["billing", "invoicing"])
def test_a_plan_says_when_a_rename_leaves_the_history_behind(shop, cli, consumer):
    """Only a consumer that keeps its name has the receipts that make replay and reconcile safe."""
    renamed = app(shop.name, Destination("invoicing", consumer=consumer))
    code, text = cli("seapost routes plan shop:a --check --json", a=renamed)
    [rename] = json.loads(text)["renames"]
    assert (code, 'Keep consumer="billing"' in rename["advice"]) == (7, consumer != "billing")
