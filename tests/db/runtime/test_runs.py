"""A worker applies the runs of an ordered key in order, with every kind of handler."""

import asyncio
import random

import pytest

import seapost
from seapost.errors import InvalidSetting
from seapost.inbox.scheduling import backlog
from seapost.runtime import Worker, apply_routes, load_settings
from seapost.store.inbox import NewReceipt, record
from tests.kit.eventually import eventually_async
from tests.kit.ordering import use_long_runs
from tests.kit.seeds import new_seed

pytestmark = pytest.mark.req("KEY-08")

INSERT = "insert into public.posting (key, step) values (%s, %s)"


class Moved(seapost.Event, type="account.moved@1"):
    """One step of an account."""

    key: str
    step: int


class Noted(seapost.Event, type="account.noted@1"):
    """The same, for a second handler."""

    key: str
    step: int


class Bank:
    """An ordered destination with its table, and a worker for it."""

    def __init__(self, database):
        self.dsn, self.connection = database.dsn, database.connect(autocommit=True)
        self.connection.execute("create table public.posting (id serial, key text, step int)")
        self.connection.execute("grant all on public.posting, public.posting_id_seq to public")

    def append(self, keys, steps, kind=lambda: Moved):
        """Append so many steps to each key."""
        events = [kind()(key=key, step=step) for key in keys for step in range(1, steps + 1)]
        prepared = [seapost.prepare(one, key=one.key, revision=one.step) for one in events]
        with self.connection.transaction():
            seapost.append_many(self.connection, prepared)

    async def work(self, inbox, *, left=0, on_outcome=None, **destination):
        """Run until only `left` deliveries are queued."""
        backoff = {"backoff_min_seconds": 0.001, "backoff_base_seconds": 0.001, "backoff_max_seconds": 0.01}
        values = {"database": {"dsn": self.dsn}, "consumer": {"dsn": self.dsn}}
        values["destinations"] = {"ledger": backoff | destination}
        queued = "select (select count(*) from seapost.delivery_ready), (select count(*) from seapost.delivery_lease)"
        async with Worker(inbox, settings=load_settings(values, environment={}), on_outcome=on_outcome):
            await eventually_async(lambda: self.rows(queued) == [(left, 0)], deadline_seconds=90)

    def rows(self, query):
        """The result of a query."""
        return self.connection.execute(query).fetchall()

    def steps(self):
        """Each key's steps, in the order in which they were written."""
        return dict(self.rows("select key, array_agg(step order by id) from public.posting group by key"))


@pytest.fixture
def bank(database, monkeypatch):
    """A bank whose runs do not depend on the machine's speed."""
    use_long_runs(monkeypatch)
    application = seapost.Application("bank")
    for event in (Moved, Noted):
        application.route(event, seapost.Destination("ledger", ordered=True))
    apply_routes(application, database.dsn)
    found = Bank(database)
    yield found
    found.connection.close()


@pytest.mark.scenario
@pytest.mark.parametrize("second", ["async", "plain", "batch", "batch of runs", "prepare", "effect"])
async def test_order_holds_through_failures(bank, second):
    """Two handlers share each key, and fail before or after writing. Each sees its attempts counted from 1."""
    rng, inbox, first_attempts = random.Random(new_seed()), seapost.Inbox("ledger"), {}
    failures = {(key, step): rng.choice(["early", "late"]) for key in "abc" for step in rng.sample(range(1, 41), 5)}

    def fail(moment, event, received):
        first_attempts.setdefault((event.key, event.step), received.attempt_number)
        if failures.get((event.key, event.step)) == moment and received.attempt_number == 1:
            raise seapost.Retry("not yet")

    def post(transaction, event, received):
        fail("early", event, received)
        transaction.execute(INSERT, (event.key, event.step))
        fail("late", event, received)

    async def post_async(transaction, event, received):
        fail("early", event, received)
        await transaction.execute(INSERT, (event.key, event.step))
        fail("late", event, received)

    def post_all(transaction, events, received):
        for event, one in zip(events, received, strict=True):
            post(transaction, event, one)

    def committed_before(event):
        return len(bank.steps().get(event.key, ()))

    def post_prepared(transaction, event, prepared, received):
        transaction.execute(INSERT, (event.key, prepared + 1))
        fail("late", event, received)

    def send(event, received):
        fail("early", event, received)
        bank.connection.execute(INSERT, (event.key, event.step))

    inbox.consumer(Moved, several_per_key=True)(post)
    register, function = {
        "async": (lambda: inbox.consumer(Noted, several_per_key=True), post_async),
        "plain": (lambda: inbox.consumer(Noted), post),
        "batch": (lambda: inbox.batch(Noted), post_all),
        "batch of runs": (lambda: inbox.batch(Noted, several_per_key=True), post_all),
        "prepare": (lambda: inbox.consumer(Noted, prepare=committed_before), post_prepared),
        "effect": (lambda: inbox.effect(Noted), send),
    }[second]
    register()(function)
    bank.append("abc", 40, lambda: rng.choice([Moved, Noted]))
    await bank.work(inbox)
    assert bank.steps() == {key: list(range(1, 41)) for key in "abc"}
    assert set(first_attempts.values()) == {1}


@pytest.mark.parametrize("has_written", [False, True])
async def test_a_rejected_event_blocks_the_rest_of_its_run(bank, has_written):
    """The events before it are kept, and no later handler is called."""
    inbox, called = seapost.Inbox("ledger"), set()

    @inbox.consumer(Moved, several_per_key=True)
    async def post(transaction, event):
        called.add((event.key, event.step))
        if has_written or (event.key, event.step) != ("a", 7):
            await transaction.execute(INSERT, (event.key, event.step))
        if (event.key, event.step) == ("a", 7):
            raise seapost.Reject("never")

    bank.append("ab", 20)
    await bank.work(inbox, left=13)
    assert bank.steps() == {"a": list(range(1, 7)), "b": list(range(1, 21))}
    assert max(step for key, step in called if key == "a") == 7


@pytest.mark.parametrize(("several_per_key", "most"), [(False, 1), (True, 20)])
async def test_a_batch_has_one_event_per_key_unless_it_opts_in(bank, several_per_key, most):
    """Its function may write a whole list with one statement, in any order."""
    inbox, lists = seapost.Inbox("ledger"), []

    @inbox.batch(Moved, several_per_key=several_per_key)
    def post(_, events):
        lists.append([event.step for event in events])

    bank.append("a", 20)
    await bank.work(inbox)
    assert ([step for one in lists for step in one], max(map(len, lists))) == (list(range(1, 21)), most)
    with pytest.raises(InvalidSetting, match="several_per_key"):
        seapost.Inbox("other").batch(Moved, several_per_key=True, prepare=repr)


async def test_an_observer_changes_no_batch(bank):
    """`seapost dev` sets `on_outcome`, and must show a handler the lists that it gets in production."""
    inbox, lengths, observed = seapost.Inbox("ledger"), [], []
    inbox.batch(Moved, several_per_key=True)(lambda _, events: lengths.append(len(events)))
    bank.append("a", 20)
    await bank.work(inbox, on_outcome=lambda claim, _: observed.append(claim.fence.event_id))
    assert (sum(lengths), max(lengths)) == (20, 20)
    assert len(observed) == len(set(observed)) == 20


async def test_a_conflicting_receipt_blocks_the_rest_of_its_run(bank):
    """The consumer has applied other bytes under the ID of step 7."""
    inbox = seapost.Inbox("ledger")

    @inbox.consumer(Moved, several_per_key=True)
    async def post(transaction, event):
        await transaction.execute(INSERT, (event.key, event.step))

    bank.append("a", 20)
    ((event_id,),) = bank.rows("select event_id from seapost.event where aggregate_revision = 7")
    record(bank.connection, consumer="ledger", receipts=[NewReceipt(event_id, bytes(32), "other", b"{}")])
    await bank.work(inbox, left=13)
    assert bank.steps() == {"a": list(range(1, 7))}


@pytest.mark.parametrize("several_per_key", [False, True])
async def test_events_of_a_key_share_a_transaction_only_by_choice(bank, several_per_key):
    """A handler may rely on `now()` or a deferred constraint for each event of a key."""
    inbox, transactions = seapost.Inbox("ledger"), set()

    @inbox.consumer(Moved, several_per_key=several_per_key)
    def post(transaction, _):
        transactions.add(transaction.execute("select txid_current()").fetchone())

    bank.append("a", 50)
    await bank.work(inbox)
    assert (len(transactions) < 50) == several_per_key


async def test_an_inbox_starts_no_follower_late_in_a_call(bank, monkeypatch):
    """Each then needs a claim of its own, which a pause stops."""
    monkeypatch.setattr(backlog, "RUN_SECONDS_MAX", 0)
    inbox = seapost.Inbox("ledger")

    @inbox.consumer(Moved, several_per_key=True)
    def post(transaction, event):
        transaction.execute(INSERT, (event.key, event.step))

    bank.append("a", 6)
    await bank.work(inbox)
    assert bank.steps() == {"a": [1, 2, 3, 4, 5, 6]}
    assert bank.rows("select count(distinct token) from seapost.delivery_attempt_start") == [(6,)]


async def test_a_run_whose_transaction_outlives_the_call_is_not_released_as_untried(bank):
    """Its COMMIT waits, so `destination retire` must not take one of its events for stopped."""
    inbox, stuck = seapost.Inbox("ledger"), []
    bank.connection.execute("""
        create function public.wait() returns trigger language plpgsql
        as $$begin while not pg_try_advisory_xact_lock(7) loop perform pg_sleep(0.02); end loop; return null; end$$;
        create constraint trigger wait after update on public.posting initially deferred
        for each row execute function public.wait();
        select pg_advisory_lock(7)""")

    @inbox.batch(Moved, several_per_key=True)
    def post(transaction, events):
        for event in events:
            transaction.execute(INSERT, (event.key, event.step))
        if len(events) > 2 and not stuck:
            stuck.extend(event.step for event in events)
            transaction.execute("update public.posting set step = step")

    bank.append("a", 20)
    work = asyncio.create_task(bank.work(inbox, timeout_seconds=2))
    query = (
        "select distinct e.aggregate_revision from seapost.delivery_attempt_finish as f"
        " join seapost.event as e using (event_id) where f.error_ref = 'no_results' order by 1"
    )
    try:
        assert await eventually_async(lambda: bank.rows(query)) == [(step,) for step in stuck[1:]]
        leased = "select e.aggregate_revision from seapost.delivery_lease join seapost.event as e using (event_id)"
        assert bank.rows(leased) == [(stuck[0],)]  # the head keeps its lease while the transaction runs
    finally:
        bank.rows("select pg_advisory_unlock(7)")
        await work
    assert bank.steps() == {"a": list(range(1, 21))}
