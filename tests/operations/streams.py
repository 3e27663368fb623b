"""Actions on a stream: add, rename and share it, make its broker lose messages, replace its subscriber, and repair."""

import json
from unittest.mock import patch

import psycopg
from hypothesis import strategies as st

from seapost.runtime import Worker, load_settings
from tests.kit.eventually import eventually
from tests.kit.streams import is_manifest
from tests.operations import shop
from tests.operations.model import JOB, TRAFFIC, Model, Sale, action
from tests.operations.subscriber import ROLE, Subscriber, stream_destination


def _has_stream(model: Model) -> bool:
    return model.release.has_stream


def _is_plain(model: Model) -> bool:
    """A model with a projection deploys the subscriber's routes itself."""
    return model.release.has_stream and not hasattr(model, "place")


class Streams(Subscriber):
    """What can happen to a stream."""

    @action(4, when=lambda self: not self.release.has_stream)
    def add_stream(self):
        """Route the events to a stream from now on, and start a subscriber."""
        self.release.has_stream = True
        self.broker.now = self.site.now
        self._brokers["copies"].now = self.site.now
        self.deploy()
        self.cleanup.enter_context(
            patch("seapost.runtime.workers.transports.open_broker", lambda name, *_, **__: self._brokers[name])
        )
        self.processes.streams[shop.FEED] = stream_destination("orders")
        self.cleanup.callback(lambda: self.server.drop(self._subscriber))
        self.cleanup.callback(self.processes.stop_all)
        self._create_subscriber()
        self._subscribe()

    @action(2, when=lambda self: _is_plain(self) and len(self.release.feeds) == 1 and not self._publishes)
    def add_second_stream(self):
        """It carries the later events too, to the same subscriber."""
        self._change_feeds(copies="feed_copies")
        self.processes.stop("subscriber")
        self._subscribe()

    @action(2, when=_is_plain)
    def rename_feed(self):
        """The old name is drained first, which a delayed event prevents."""
        self.trade(["deliver"])
        old = self.release.feeds["orders"]
        if not self.site.rows("producer", "select from seapost.delivery_queue where destination = %s", old):
            self._change_feeds(orders=f"{old}x")

    @action(2, when=_is_plain, is_expired=st.booleans())
    def join_late(self, *, is_expired=True):
        """Another subscriber takes the place of the present one, and is owed everything."""
        self._retire_subscriber()
        if is_expired:
            self.processes.call(self.broker.wipe)
        self._create_subscriber()
        self._subscribe()

    @action(1, when=_is_plain)
    def route_late(self):
        """A new subscriber reads the stream before it has the route."""
        self._retire_subscriber()
        self._roles = []
        self._create_subscriber()
        self._subscribe()
        self._idle()
        self._is_history_late = True
        self._route(ROLE)

    @action(2, when=lambda self: _is_plain(self) and len(self._roles) == 1)
    def add_subscriber_destination(self):
        """It is owed whatever the first one is."""
        self._feed.outbox.owed |= {("billing", step) for _, step in self._feed.outbox.owed}
        self._feed.reported |= {("billing", step) for _, step in self._feed.reported}
        self._feed.unnumbered |= {("billing", step) for _, step in self._feed.unnumbered}
        self._route("billing")

    @action(1, when=lambda self: _is_plain(self) and not self._withheld)
    def withhold_destination(self):
        """The subscriber routes the type to one more destination, which its subscriptions leave out."""
        self._withheld = ["ledger"]
        self._route()

    @action(1, when=_is_plain, lost=TRAFFIC)
    def start_now_and_restore(self, lost):
        """A new subscriber is owed what follows its first start, also after a restore from before that."""
        self._retire_subscriber()
        self._feed.reported.update(self._feed.outbox.owed)
        self._start_at = "now"
        self._create_subscriber()
        backup = self.server.copy(self._subscriber)
        self._subscribe()
        self._idle()
        self._lose(lost, backup)
        self._idle()  # the broker is not wiped before it has been asked

    @action(2, when=_is_plain, meanwhile=TRAFFIC)
    def end_subscription(self, meanwhile):
        """It is ended in whatever state it is, and returns later. Meanwhile it holds no key of the other stream."""
        self.processes.stop("subscriber")
        query = "select from seapost.stream_subscriptions where stream = 'orders' and is_stopped"
        eventually(lambda: self._query(query), what="a stopped subscription")
        self._dismiss("orders", "stopped")
        self._is_history_late = True
        self.trade([*meanwhile, "deliver"])
        if "copies" in self.release.feeds:
            self._subscribe(["copies"])
            self._idle(["copies"])
            self.processes.stop("subscriber")
        self._subscribe()

    @action(1, when=_is_plain, meanwhile=TRAFFIC)
    def copy_producer(self, meanwhile):
        """The copy extends the chain too for a while, with a republication for someone else."""
        self.trade([Sale("a"), "deliver"])
        self._repair_stream()
        self.trade(["stop"])
        copy, name = self.site.back_up("producer"), self.release.feeds["orders"]
        self.cleanup.callback(self.server.drop, copy)
        values = {"database": {"dsn": copy.dsn}, "destinations": {name: stream_destination("orders")}}
        values["workload"] = {"private_key_file": self.processes.keys[0]}
        self._was_copied = True
        self.trade(["deliver"])
        self.processes.enter("copy", Worker(settings=load_settings(values, environment={})))
        opened = "select from seapost.stream_chain where destination = %s and home <> %s"
        [(home,)] = self.site.rows("producer", "select home from seapost.stream_chain where destination = %s", name)
        entry = json.dumps([[str(self.new_id()), "order.changed@1", "1", "0"]])
        with psycopg.connect(copy.dsn, autocommit=True) as connection:
            eventually(lambda: connection.execute(opened, (name, home)).rowcount, what="the copy's start")
            for traffic in (meanwhile, [Sale("a")]):
                connection.execute("select seapost.stream_record_v2(%s, array[%s::json], true, 'other')", (name, entry))
                self.trade([*traffic, "deliver"])
            eventually(lambda: not connection.execute("select from seapost.stream_unsent").rowcount, what="the copy")
        self._read()
        self.processes.stop("copy")

    @action(1, when=lambda self: _is_plain(self) and len(self.release.feeds) == 1 and not self._publishes)
    def publish_too(self):
        """The subscriber routes the same type to the same stream, and has no events of its own."""
        self._publishes = True
        self._route()

    @action(2, when=_is_plain, option=st.sampled_from(["", "--subscriber another"]))
    def republish_history(self, option):
        """Someone else has asked for it."""
        self.trade(["deliver"])
        self.site.run(f"stream republish {self.release.feeds['orders']} {option} {JOB}")

    @action(2, when=_is_plain)
    def give_up_gaps(self):
        """The operator does not ask for a repair."""
        self.trade(["deliver"])
        self._give_up(self._read())

    @action(3, when=_has_stream, meanwhile=TRAFFIC)
    def wipe_broker(self, meanwhile):
        """Lose everything while the subscriber is down."""
        self.processes.stop("subscriber")
        self.trade([*meanwhile, "deliver"])
        self.processes.call(self.broker.wipe)
        self._subscribe()

    @action(3, when=_has_stream, meanwhile=TRAFFIC)
    def lose_events(self, meanwhile):
        """Confirm events without storing them, but keep their manifests."""
        self.broker.drops = lambda message: not is_manifest(message)
        self.trade([*meanwhile, "deliver"])
        self.broker.drops = lambda _: False

    @action(1, when=_has_stream, lost=TRAFFIC)
    def restore_subscriber(self, lost):
        """The broker's position is then ahead of the database."""
        self.processes.stop("subscriber")
        backup = self.server.copy(self._subscriber)
        self._subscribe()
        self._lose(lost, backup)

    @action(2, when=_is_plain, lost=TRAFFIC, is_wiped=st.booleans())
    def restore_both(self, lost, *, is_wiped=False):
        """The subscriber gets back what it had applied, or says that it cannot tell."""
        self._repair_stream()
        self.processes.stop("subscriber")
        self._back_up("producer")
        backup = self.server.copy(self._subscriber)
        self._subscribe()
        self.trade([*lost, "deliver"])
        self._read()
        applied = {one.step for one in self._feed.rows}
        self.processes.stop("subscriber")
        self.server.drop(self._subscriber)
        self._subscriber, doubts = backup, self._doubts
        self.trade(["stop"])
        if is_wiped:
            for broker in self._brokers.values():
                self.processes.call(broker.wipe)
        self.restore_producer(lost=[])
        self._subscribe()
        self._repair_stream()
        gone = applied - {one.step for one in self._feed.rows}
        assert not gone or (is_wiped and self._doubts > doubts), f"loss unreported: {gone}"

    @action(when=_has_stream)
    def repair_stream(self):
        """Do what `stream status` says."""
        self._repair_stream()
