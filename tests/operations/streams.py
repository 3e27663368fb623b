"""Actions on a stream: add, rename and share it, make its broker lose messages, replace its subscriber, and repair."""

from __future__ import annotations

from collections import defaultdict
from unittest.mock import patch

import psycopg
from hypothesis import strategies as st

from seapost.database.installer import GuardLevel
from seapost.runtime import Worker, apply_routes, load_settings
from tests.kit.eventually import eventually
from tests.kit.memory_broker import MemoryBroker
from tests.kit.streams import is_manifest
from tests.operations import shop
from tests.operations.model import JOB, TRAFFIC, Model, Sale, action
from tests.operations.oracle import Oracle, Row
from tests.operations.processes import DESTINATION

ROLE = "search"
"""The subscriber runs this role's ordered handler, in a database of its own."""
_PUBLISHING = """
select from seapost.stream_unsent union all select from seapost.delivery_lease where destination ~ '^feed'
union all select from seapost.ordering_signal where destination ~ '^feed'
union all select from seapost.delivery_ready
where destination ~ '^feed' and available_at <= (select seapost.clock_now()) and (scheduled or not blocked)"""
_IDLE = """
select stream, state, republish_since from seapost.stream_subscriptions
where not exists (select from seapost.delivery_queue where destination in ('search', 'feed'))
  and not exists (select from seapost.stream_link where state = 'ready')
  and not exists (select from seapost.stream_event where envelope is not null and place is not null and not is_blocked)
  and (select bool_and(awaited = 0) and (bool_and(held = 0) or bool_or(state in ('gap', 'forked', 'late')))
       from seapost.stream_subscriptions)
  and not exists (select from seapost.stream_subscription as s left join seapost.stream_event as e using (stream)
                  where s.routes_digest is null or e.noticed_at > s.checked_at - interval '0.2 s')
order by stream desc"""


def _destination(stream: str) -> dict:
    return DESTINATION | {"url": "nats://unused", "stream": stream, "stream_heartbeat_seconds": 0.03}


def _has_stream(model: Model) -> bool:
    return model.release.has_stream


def _is_plain(model: Model) -> bool:
    """A model with a projection deploys the subscriber's routes itself."""
    return model.release.has_stream and not hasattr(model, "place")


class Streams(Model):
    """In the state `ok`, the subscriber has applied each published event once and in order, unless it was dismissed."""

    def __init__(self, *arguments, **options) -> None:
        super().__init__(*arguments, **options)
        self.broker = MemoryBroker()
        self._brokers = defaultdict(MemoryBroker, orders=self.broker)
        self._name, self._publishes = "s", False
        self._feed = Oracle({ROLE: True})
        self._subscriber = None
        self._was_restored = False
        self.given_up: set[int] = set()
        """The steps that were missing when the operator dismissed a gap, or were skipped as late."""

    @action(4, when=lambda self: not self.release.has_stream)
    def add_stream(self):
        """Route the events to a stream from now on, and start a subscriber."""
        self.release.has_stream = True
        self.deploy()
        self.cleanup.enter_context(
            patch("seapost.runtime.streaming.open_broker", lambda name, *_, **__: self._brokers[name])
        )
        self.processes.streams[shop.FEED] = _destination("orders")
        self.cleanup.callback(lambda: self.server.drop(self._subscriber))
        self.cleanup.callback(self.processes.stop_all)
        self._create_subscriber()

    @action(2, when=lambda self: _is_plain(self) and len(self.release.feeds) == 1)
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
        self.trade(["deliver"])
        self.processes.stop("subscriber")
        if is_expired:
            self.processes.call(self.broker.wipe)
        self.server.drop(self._subscriber)
        self._name, self._publishes, self._feed.rows = f"{self._name}x", False, []
        self._feed.reported.clear()
        self._create_subscriber()

    @action(1, when=lambda self: _is_plain(self) and not self._publishes)
    def publish_too(self):
        """The subscriber routes the same type to the same stream, and has no events of its own."""
        self.processes.stop("subscriber")
        self._publishes = True
        apply_routes(shop.subscriber(publishes=True), self._subscriber.dsn)
        self._subscribe()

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
        self.trade([*lost, "deliver"])
        self._read()
        self.processes.stop("subscriber")
        self.server.drop(self._subscriber)
        self._subscriber = backup
        self._subscribe()

    @action(when=_has_stream)
    def repair_stream(self):
        """Do what `stream status` says."""
        self._repair_stream()

    def recover(self) -> None:
        """Repair last, when everything has been published."""
        super().recover()
        if self._subscriber:
            self._repair_stream()

    def check(self) -> None:
        """Nothing is applied twice, altered or out of order."""
        super().check()
        if self._subscriber:
            rows = self._query("select role, step, key, revision, cents from public.applied order by position")
            self._feed.events = self.oracle.events
            self._feed.observe([Row(*row) for row in rows], self.site.day)

    def forget_maintenance(self) -> None:
        """The producer was restored. Until its reconcile, revisions and so their order can repeat."""
        super().forget_maintenance()
        self._was_restored = True

    def _sell(self, sale: Sale) -> None:
        super()._sell(sale)
        if self._subscriber and sale.fate != "rollback":
            self._feed.outbox.owed.add(delivery := (ROLE, self.step))
            if self._was_restored:
                self._feed.unnumbered.add(delivery)

    def _busy(self) -> list[tuple]:
        return super()._busy() + (self.site.rows("producer", _PUBLISHING) if self._subscriber else [])

    def _change_feeds(self, **feeds: str) -> None:
        self.trade(["deliver", "stop"])
        self.release.feeds = self.release.feeds | feeds
        self.processes.streams = {name: _destination(stream) for stream, name in self.release.feeds.items()}
        self.backups.pop("producer", None)  # its restore would have to repeat this change
        self.deploy()

    def _create_subscriber(self) -> None:
        self._subscriber = self.server.create(GuardLevel.LEAN)
        self._query(shop.TABLE)
        apply_routes(shop.subscriber(), self._subscriber.dsn)
        self._subscribe()

    def _repair_stream(self) -> None:
        """Exit code 0 promises every event. A restored producer may have lost some, and cannot know."""
        self.trade(["deliver"])
        is_partial = False
        for stream, since in self._read().items():
            options = f"--subscriber {self._name} {f'--since {since.isoformat()}' if since else ''}"
            done = self.site.run(f"stream republish {self.release.feeds[stream]} {options} {JOB}")
            has_reason = self.unreadable() or any(map(self.is_old, self.oracle.events))
            assert not done.code or has_reason, f"refused without a reason: {done.stdout}"
            is_partial = is_partial or bool(done.code)
            self.trade([])
        if gaps := self._read():
            assert is_partial or self._was_restored, f"not repaired: {self._unapplied()}"
            self._give_up(gaps, is_lost=is_partial)
        assert not self._unapplied(), f"lost: {self._unapplied()}"

    def _give_up(self, gaps: dict, *, is_lost: bool = True) -> None:
        """The manifests behind a missing one may list missing events, which are a new gap."""
        for _ in range(2):
            if not gaps:
                return
            self.given_up |= {step for _, step in self._unapplied()}
            if self._was_restored:  # without their manifests, events go on by their reused revisions
                self._feed.unordered |= self._feed.outbox.owed - self._feed.applied
            for stream in gaps:
                self._dismiss(stream, "gaps")
            gaps = self._read(is_giving_up=is_lost)
        assert not gaps

    def _dismiss(self, stream: str, what: str) -> None:
        self.history.append(f"    dismiss {stream} {what}")
        self._query(f"select seapost.stream_dismiss_v1('{stream}', '{what}', 'OPS-1', 'maria')")

    def _unapplied(self) -> list[tuple[str, int]]:
        steps = self.published()
        return [one for one in self._feed.missing() if one[1] in steps]

    def published(self) -> set[int]:
        """What the producer has published and still knows of."""
        query = "select event_id from seapost.delivery_queue where destination = %s"
        queued = {event_id for (event_id,) in self.site.rows("producer", query, self.release.feeds["orders"])}
        return {step for step in self.oracle.outbox.steps if self.oracle.events[step].event_id not in queued}

    def _read(self, *, is_giving_up: bool = False) -> dict:
        """Where the repair of each stream with a gap must begin. Forks and late events are dismissed on the way.

        The dispatcher must run.
        """
        for _ in range(8):
            rows = self._idle()
            if gaps := {stream: since for stream, state, since, *_ in rows if state == "gap"}:
                return gaps
            held = [(stream, state) for stream, state, *_ in rows if state in {"forked", "late"}]
            if not held:
                break
            stream, state = held[0]
            assert self._was_restored or (state == "late" and (self.given_up or len(rows) > 1)), f"false alarm: {rows}"
            if state == "late":
                late = self._query("select event_id from seapost.stream_event where hold = 'late'")
                self.given_up |= (steps := {self.steps_by_id()[event_id] for (event_id,) in late})
                self._feed.reported |= {(ROLE, step) for step in steps}
            self._dismiss(stream, state)
        if is_giving_up:
            self._feed.reported.update(self._unapplied())
        assert {row[1] for row in rows} <= {"ok", "silent", "stopped"}, f"nothing is owed: {rows}"
        assert not self._unapplied(), f"loss unreported: {self._unapplied()}"
        return {}

    def _idle(self) -> list[tuple]:
        """Wait until the subscriber has taken two more of the producer's heartbeats and has nothing to do."""
        for stream in self.release.feeds:
            broker = self._brokers[stream]
            last = self.processes.call(lambda broker=broker: max(broker.log, default=0))

            def is_heard(broker=broker, last=last) -> bool:
                done = broker.groups[self._name].done if self._name in broker.groups else ()
                bodies = [broker.log[at][1].body for at in done if at > last and at in broker.log]
                return sum(b'"former" : false' in one and b'"subscriber"' not in one for one in bodies) >= 2

            eventually(lambda is_heard=is_heard: self.processes.call(is_heard), what="heartbeats")
        rows = eventually(lambda: self._query(_IDLE), what="an idle subscriber")
        self.check()
        assert not self._query("select from seapost.stream_manifest"), "published back"
        return rows

    def _subscribe(self) -> None:
        subscription = {"url": "nats://unused", "subscriber": self._name, "gap_seconds": 0.2}
        subscription["public_key_files"] = self.processes.keys[1:]
        values = {
            "database": {"dsn": self._subscriber.dsn},
            "dispatcher": {"poll_seconds": (0.005, 0.01, 0.05)},
            "workload": {"private_key_file": self.processes.keys[0]},
            "destinations": {ROLE: DESTINATION} | ({shop.FEED: _destination("orders")} if self._publishes else {}),
            "subscriptions": dict.fromkeys(self.release.feeds, subscription),
        }
        inbox = shop.inbox(ROLE, ROLE, ROLE, {})
        self.processes.enter("subscriber", Worker(inbox, settings=load_settings(values, environment={})))

    def _query(self, query: str) -> list[tuple]:
        with psycopg.connect(self._subscriber.dsn, autocommit=True) as connection:
            cursor = connection.execute(query)
            return cursor.fetchall() if cursor.description else []
