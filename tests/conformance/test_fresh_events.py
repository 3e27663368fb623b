"""Each call of application code gets the event as it was appended, whatever earlier calls did to theirs."""

import pytest

import seapost
from seapost.inbox.receiving.receive import Receiving
from seapost.projections.batch_reader import OnPoison
from tests.conformance.inbox_rig import PLAIN_KINDS, Handle, in_style_of, rig_of
from tests.kit import accounts, builders, consumer, deciding
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel
from tests.kit.parcels import codes

pytestmark = pytest.mark.req("DLV-14")

APPENDED = {"goods": 1000, "discount": 300}


class Order(seapost.Event, type=consumer.ORDERED):
    """An event with a part that can be changed."""

    do: str
    amounts: dict[str, int]


class OrderLater(Order, type="order.placed@2"):
    """What the upcaster makes of it."""


class Parcel(Order, type=deciding.WEIGHED):
    """The same for deciding inboxes and projections."""


class Moved(Order, type=accounts.MOVED):
    """The same for rebuilds."""


class Spoiler:
    """Records a copy of each dictionary that it is shown, then empties the original."""

    def __init__(self):
        self.seen, self.tenants = [], set()

    def spoil(self, *dictionaries, received=None):
        """Stand in for `amounts.pop("discount")`."""
        for one in dictionaries:
            self.seen.append(dict(one))
            one.clear()
        if received is not None:
            self.tenants.add(received.tenant.document.pop("tenantId", None))
            self.tenants.add(received.correlation.document.pop("correlationId", None))

    def spoil_all(self, items):
        """The same for the argument of a deciding inbox's hook."""
        for item in items:
            self.spoil(item.event.amounts, received=item.received)

    def check(self, *, more_than):
        """Every call saw the appended values, and there were reruns."""
        assert [one for one in self.seen if one != APPENDED] == []
        assert None not in self.tenants
        assert len(self.seen) > more_than


async def until_rerun(receiving, make_claim, calls):
    """Deliver batches with one failing event, until its neighbours have been rolled back and called again."""

    async def rerun():
        calls.clear()
        claims = [make_claim({"do": word, "amounts": APPENDED}) for word in (*["apply"] * 5, "fail")]
        outcomes = codes(await receiving.receive(consumer.request_of(claims)))
        assert outcomes == [*["applied"] * 5, "dependency_unavailable"]
        return calls.count("apply") > 5

    await eventually_async(rerun, what="a rerun")


@pytest.mark.parametrize("library", PLAIN_KINDS)
async def test_a_rerun_gets_the_appended_event(library, database, route):
    """Ordinary and batch handlers, behind an upcaster that also changes its argument."""
    spoiler, calls = Spoiler(), []

    def upcast(old):
        new = OrderLater(do=old.do, amounts=dict(old.amounts))
        spoiler.spoil(old.amounts)
        return new

    async def one(handed, event, received):
        await Handle(rig, handed).sql("update public.counter set total = 0 where false")
        calls.append(event.do)
        spoiler.spoil(event.amounts, received=received)
        if event.do == "fail":
            raise LookupError

    async def many(handed, events, received):
        while events:
            await one(handed, events.pop(0), received.pop(0))

    opened = rig_of(library, database, route.dsn, prepared=route.prepared, behind_pooler=route.dsn != database.dsn)
    async with opened as rig:
        for register, handler in ((seapost.Inbox.consumer, one), (seapost.Inbox.batch, many)):
            inbox = seapost.Inbox(consumer.NAME, transactions=rig.transactions)
            inbox.upcaster(Order, OrderLater)(upcast)
            register(inbox, OrderLater)(in_style_of(rig, handler))
            async with Receiving(inbox, *rig.pools) as receiving:
                await until_rerun(receiving, lambda payload: consumer.claim(payload=payload), calls)
    spoiler.check(more_than=24)


@pytest.mark.parametrize("kind", ["deciding", "projection"])
async def test_hooks_and_prepared_values_are_fresh_too(kind, database):
    """`order`, `partition`, `prepare` and `begin` have their own events; a changed result of `prepare` is replaced."""
    spoiler, calls = Spoiler(), []

    def prepare(items):
        spoiler.spoil_all(items)
        return [dict(APPENDED) for _ in items]

    def handle(_transaction, event, context):
        calls.append(event.do)
        spoiler.spoil(event.amounts, context.prepared, received=context.received)
        if event.do == "fail":
            raise LookupError
        return deciding.accepted(context) if kind == "deciding" else None

    class Hooked(seapost.DecidingInbox):
        def order(self, item):
            return spoiler.spoil_all([item]) or (item.received.event_id.int,)

        def partition(self, item):
            return spoiler.spoil_all([item])

        def begin(self, _transaction, items):
            return spoiler.spoil_all(items)

    def make_claim(payload):
        aggregate = {"kind": "parcel", "id": str(builders.new_event_id()), "revision": 1}
        envelope = builders.envelope(deciding.WEIGHED, payload=payload, aggregate=aggregate)
        return deciding.claim(destination=inbox.destination, envelope=envelope)

    async with rig_of(kind, database) as rig:
        options = {"receipts": deciding.RECEIPTS}
        if kind == "deciding":
            inbox = Hooked(deciding.JUDGE, destination=deciding.SCALES, receipt=deciding.JudgedReceipt, **options)
            inbox.consumer(Parcel, prepare=prepare)(handle)
        else:
            options |= {"destination": deciding.VIEWS, "receipt": deciding.ViewReceipt}
            projection = seapost.Projection("parcels", "1", consumer=deciding.VIEWER, **options)
            projection.on(Parcel, prepare=prepare)(handle)
            projection.register(rig.kernel.connection, actor="tester")
            inbox = projection.inbox
        async with Receiving(inbox, *rig.pools) as receiving:
            await until_rerun(receiving, make_claim, calls)
    spoiler.check(more_than=18)


@pytest.mark.req("F40")
@pytest.mark.parametrize("is_batch", [False, True])
def test_a_rebuild_that_splits_its_batch_decodes_the_events_again(database, is_batch):
    """A batch handler that empties its list still gets a receipt for each event."""
    spoiler = Spoiler()
    accounts.prepare_database(database, "1", "2")
    kernel = Kernel(database.connect(autocommit=True))
    for number, word in enumerate(["apply"] * 5 + ["fail"]):
        aggregate = {"kind": "account", "id": str(number), "revision": 1}
        payload = {"do": word, "amounts": APPENDED}
        kernel.append(builders.envelope(accounts.MOVED, payload=payload, aggregate=aggregate))

    def one(_transaction, event, _context):
        spoiler.spoil(event.amounts)
        if event.do == "fail":
            raise LookupError

    def many(transaction, items):
        while items:
            one(transaction, items.pop(0).event, None)

    def prepare(items):
        return [spoiler.spoil(item.event.amounts) for item in items]

    place = {"consumer": accounts.CONSUMER, "destination": accounts.DESTINATION, "tables": ("public.balance_2",)}
    projection = seapost.Projection(accounts.NAME, "2", **place)
    projection.on_many(Moved)(many) if is_batch else projection.on(Moved, prepare=prepare)(one)
    report = accounts.rebuild(database, projection, on_poison=OnPoison.SKIP, workers=1)
    assert (report.applied, report.skipped, accounts.receipts(kernel, "2")) == (5, 1, 5)
    spoiler.check(more_than=6)
