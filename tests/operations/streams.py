"""Actions on a stream: add it, make its broker lose messages, restore its subscriber, and repair."""

from __future__ import annotations

from unittest.mock import patch

import psycopg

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
_PUBLISHING = f"""
select from seapost.stream_unsent union all select from seapost.delivery_lease where destination = '{shop.FEED}'
union all select from seapost.ordering_signal where destination = '{shop.FEED}'
union all select from seapost.delivery_ready
where destination = '{shop.FEED}' and available_at <= (select seapost.clock_now()) and (scheduled or not blocked)"""  # noqa: S608


def _has_stream(model: Model) -> bool:
    return model.release.has_stream


class Streams(Model):
    """The subscriber applies each published event once and in order, or reports a gap."""

    def __init__(self, *arguments, **options) -> None:
        super().__init__(*arguments, **options)
        self.broker = MemoryBroker()
        self._feed = Oracle({ROLE: True})
        self._subscriber = None
        self._was_restored = False
        self.given_up: set[int] = set()
        """The steps that were missing when the operator dismissed a gap."""

    @action(4, when=lambda self: not self.release.has_stream)
    def add_stream(self):
        """Route the events to a stream from now on, and start a subscriber."""
        self.release.has_stream = True
        self.deploy()
        self.cleanup.enter_context(patch("seapost.runtime.streaming.open_broker", lambda *_, **__: self.broker))
        self.processes.streams[shop.FEED] = DESTINATION | {
            "url": "nats://unused",
            "stream": "orders",
            "stream_heartbeat_seconds": 0.03,
        }
        self._subscriber = self.server.create(GuardLevel.LEAN)
        self.cleanup.callback(lambda: self.server.drop(self._subscriber))
        self.cleanup.callback(self.processes.stop_all)
        self._query(shop.TABLE)
        apply_routes(shop.subscriber(), self._subscriber.dsn)
        self._subscribe()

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
                self._feed.unordered.add(delivery)
                self._feed.unnumbered.add(delivery)

    def _busy(self) -> list[tuple]:
        return super()._busy() + (self.site.rows("producer", _PUBLISHING) if self._subscriber else [])

    def _repair_stream(self) -> None:
        """Exit code 0 promises every event. A restored producer may have lost some, and cannot know."""
        self.trade(["deliver"])
        state, since = self._read()
        assert state == "gap" or not self._unapplied(), f"loss unreported: {self._unapplied()}"
        if state != "gap":
            return
        done = self.site.run(f"stream republish {shop.FEED} {f'--since {since.isoformat()}' if since else ''} {JOB}")
        has_reason = self.unreadable() or any(map(self.is_old, self.oracle.events))
        assert not done.code or has_reason, f"refused without a reason: {done.stdout}"
        self.trade([])
        if self._read()[0] == "gap":
            assert done.code or self._was_restored, f"not repaired: {self._unapplied()}"
            self._feed.unordered |= self._feed.outbox.owed - self._feed.applied
            self.given_up |= {step for _, step in self._unapplied()}
            [(manifests,)] = self._query("select missing_manifests from seapost.stream_subscriptions")
            for _ in range(2 if manifests else 1):  # the manifests behind a missing one may list missing events
                self._query("select seapost.stream_dismiss_v1('orders', 'gaps', 'OPS-1', 'maria')")
                state, _ = self._read()
            assert state != "gap"
            self._feed.report(self._unapplied() if done.code else ())
        assert not self._unapplied(), f"lost: {self._unapplied()}"

    def _unapplied(self) -> list[tuple[str, int]]:
        steps = self.published()
        return [one for one in self._feed.missing() if one[1] in steps]

    def published(self) -> set[int]:
        """What the producer has published and still knows of."""
        query = "select event_id from seapost.delivery_queue where destination = %s"
        queued = {event_id for (event_id,) in self.site.rows("producer", query, shop.FEED)}
        return {step for step in self.oracle.outbox.steps if self.oracle.events[step].event_id not in queued}

    def _read(self) -> tuple:
        """Wait until the subscriber has taken two more heartbeats and has nothing to do. The dispatcher must run."""
        last = self.processes.call(lambda: max(self.broker.log, default=0))
        eventually(
            lambda: self.processes.call(lambda: any(last + 2 in one.done for one in self.broker.groups.values())),
            what="heartbeats",
        )
        query = """
            select state, republish_since from seapost.stream_subscriptions
            where awaited = 0 and (held = 0 or state = 'gap')
              and not exists (select from seapost.delivery_queue where destination = 'search')
              and not exists (select from seapost.stream_event where noticed_at > checked_at - interval '0.2 s')"""
        [found] = eventually(lambda: self._query(query), what="an idle subscriber")
        self.check()
        return found

    def _subscribe(self) -> None:
        subscription = {"url": "nats://unused", "subscriber": "s", "gap_seconds": 0.2}
        values = {
            "database": {"dsn": self._subscriber.dsn},
            "dispatcher": {"poll_seconds": (0.005, 0.01, 0.05)},
            "destinations": {ROLE: DESTINATION},
            "subscriptions": {"orders": subscription | {"public_key_files": self.processes.keys[1:]}},
        }
        inbox = shop.inbox(ROLE, ROLE, ROLE, {})
        self.processes.enter("subscriber", Worker(inbox, settings=load_settings(values, environment={})))

    def _query(self, query: str) -> list[tuple]:
        with psycopg.connect(self._subscriber.dsn, autocommit=True) as connection:
            cursor = connection.execute(query)
            return cursor.fetchall() if cursor.description else []
