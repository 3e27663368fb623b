"""A stream's subscriber, the operator who follows its status, and the rule that it must keep."""

from collections import defaultdict
from datetime import UTC, datetime

import psycopg

from seapost.database.installer import GuardLevel
from seapost.runtime import Worker, apply_routes, load_settings
from tests.kit.commands import Finished
from tests.kit.eventually import eventually
from tests.kit.memory_broker import MemoryBroker
from tests.operations import shop
from tests.operations.model import Model, Sale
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
select stream, case when exact_state <> 'unserved' then exact_state  -- a projection's worker runs only on demand
                    when missed <> '[]' then 'missed' when upstream <> '{}' then 'upstream' else 'ok' end
from seapost.stream_subscriptions
where not exists (select from seapost.delivery_queue where destination in ('search', 'billing', 'feed'))
  and not exists (select from seapost.stream_link where state = 'ready')
  and not exists (select from seapost.stream_event where envelope is not null and place is not null and not is_blocked)
  and (select bool_and(awaited = 0) and (bool_and(held = 0) or bool_or(state = 'gap'))
           and not bool_or(exact_state in ('silent', 'stopped'))
       from seapost.stream_subscriptions)
  and not exists (select from seapost.stream_subscription as s left join seapost.stream_event as e using (stream)
                  where s.routes_digest is null or e.noticed_at > s.checked_at - interval '0.2 s')
  and not exists (select from seapost.stream_position as p join seapost.stream_subscriptions as s using (stream)
                  where s.exact_state = 'restored' and (p.restored_at is not null or p.is_rereading
                      or p.identity <> seapost.incarnation_identity()))
order by stream desc"""
_SILENT = "select from seapost.stream_subscriptions where silent_producers > 0 and stream = 'orders'"


def stream_destination(stream: str) -> dict:
    """The settings of a destination that publishes to this stream."""
    return DESTINATION | {"url": "nats://unused", "stream": stream, "stream_heartbeat_seconds": 0.03}


class Subscriber(Model):
    """In the state `ok`, the subscriber has applied each published event once and in order, unless it was dismissed."""

    def __init__(self, *arguments, **options) -> None:
        super().__init__(*arguments, **options)
        self.broker = MemoryBroker()
        self._brokers = defaultdict(MemoryBroker, orders=self.broker)
        self._name, self._publishes = "s", False
        self._roles, self._withheld, self._start_at = [ROLE], [], "beginning"
        self._feed = Oracle(shop.ORDERED)
        self._accepted: set[int] = set()
        """The steps that had been committed when the operator last dismissed a fork or a gap."""
        self._is_history_late = self._was_copied = False
        self._has_ended_producer = False
        """A former subscriber published too, so its successor rightly reports it as silent."""
        self._subscriber = None
        self._was_restored = False
        self._doubts = 0
        """How often the operator has dismissed the state `restored`."""
        self.given_up: set[int] = set()
        """The steps that were missing when the operator dismissed a gap, or were skipped as late."""

    def recover(self) -> None:
        """Repair last, when everything has been published."""
        super().recover()
        if self._subscriber:
            self._repair_stream()

    def check(self) -> None:
        """Nothing is applied twice, altered or out of order. No key passes an event that its producer has lost."""
        super().check()
        if self._subscriber:
            rows = self._query("select role, step, key, revision, cents from public.applied order by position")
            self._feed.events = self.oracle.events
            self._feed.observe([Row(*row) for row in rows], self.site.day)
            assert {row[0] for row in rows} <= set(self._roles), f"not owed: {rows}"
            known, rows = self.oracle.outbox.steps, [one for one in self._feed.rows if one.role == ROLE]
            for at, lost in enumerate(rows):
                if lost.step not in known | self._accepted:
                    later = [one for one in rows[at:] if one.key == lost.key and one.step > lost.step]
                    assert not known & {one.step for one in later}, f"fork unreported: {lost}, then {later}"

    def forget_maintenance(self) -> None:
        """The producer was restored. Until its reconcile, revisions and so their order can repeat."""
        super().forget_maintenance()
        self._was_restored = True

    def _sell(self, sale: Sale) -> None:
        super()._sell(sale)
        if self._subscriber and sale.fate != "rollback":
            self._feed.outbox.owed |= (deliveries := {(role, self.step) for role in self._roles})
            if self._was_restored:
                self._feed.unnumbered |= deliveries

    def _busy(self) -> list[tuple]:
        return super()._busy() + (self.site.rows("producer", _PUBLISHING) if self._subscriber else [])

    def _change_feeds(self, **feeds: str) -> None:
        self.trade(["deliver", "stop"])
        self.release.feeds = self.release.feeds | feeds
        self.processes.streams = {name: stream_destination(stream) for stream, name in self.release.feeds.items()}
        self.backups.pop("producer", None)  # its restore would have to repeat this change
        self.deploy()

    def _create_subscriber(self) -> None:
        self._subscriber = self.server.create(GuardLevel.LEAN)
        self._query(shop.TABLE)
        if self._start_at == "now":  # which is compared with the producer's event IDs
            shift = (self.site.now() - datetime.now(UTC)).total_seconds()
            self._query(
                "create or replace function seapost.clock_now() returns timestamptz language sql volatile"
                f" as $$select clock_timestamp() + interval '{shift} seconds'$$"
            )
        apply_routes(shop.subscriber(roles=self._roles), self._subscriber.dsn)

    def _retire_subscriber(self) -> None:
        self.trade(["deliver"])
        self.processes.stop("subscriber")
        self.server.drop(self._subscriber)
        self._has_ended_producer |= self._publishes
        self._name, self._publishes, self._feed.rows = f"{self._name}x", False, []
        self._roles, self._withheld, self._start_at = [ROLE], [], "beginning"
        self._feed.outbox.owed = {one for one in self._feed.outbox.owed if one[0] == ROLE}
        self._feed.reported.clear()

    def _route(self, *roles: str) -> None:
        self.processes.stop("subscriber")
        self._roles += roles
        routes = shop.subscriber(publishes=self._publishes, roles=self._roles + self._withheld)
        apply_routes(routes, self._subscriber.dsn)
        self._subscribe()

    def _lose(self, traffic, backup) -> None:
        """Restore the subscriber after it has taken this traffic."""
        self.trade([*traffic, "deliver"])
        self._read()
        self.processes.stop("subscriber")
        self.server.drop(self._subscriber)
        self._subscriber = backup
        self._subscribe()

    def _repair_stream(self) -> None:
        """Exit code 0 promises every event. A restored producer may have lost some, and cannot know."""
        self.trade(["deliver"])
        is_partial = False
        for _ in range(2):  # a gap hides that history is missed
            for stream in self._read():
                if not (command := self._advice(stream, "stream republish")):
                    continue  # the other stream has brought the events
                done = self.site.run(command)
                has_reason = self.unreadable() or any(map(self.is_old, self.oracle.events))
                assert not done.code or has_reason, f"refused without a reason: {done.stdout}"
                is_partial = is_partial or bool(done.code)
                self.trade([])
            if not self._is_history_late:
                break
        if gaps := self._read():
            assert is_partial or self._was_restored, f"not repaired: {self._unapplied()}"
            self._give_up(gaps, is_lost=is_partial)
        assert not self._unapplied(), f"lost: {self._unapplied()}"

    def _give_up(self, gaps: dict, *, is_lost: bool = True) -> None:
        """The manifests behind a missing one may list missing events, which are a new gap."""
        for _ in range(3):
            if not gaps:
                return
            self.given_up |= {step for _, step in self._unapplied()}
            if self._was_restored:  # without their manifests, events go on by their reused revisions
                self._feed.unordered |= self._feed.outbox.owed - self._feed.applied
            for stream, state in gaps.items():
                self._dismiss(stream, "gaps" if state == "gap" else state)
            gaps = self._read(is_giving_up=is_lost)
        assert not gaps

    def _command(self, line: str) -> Finished:
        return self.site.run(f"{line} --dsn '{self._subscriber.dsn}'")

    def _advice(self, stream: str, words: str) -> str | None:
        """The first such command that the subscriber's status prints."""
        [text] = [one["advice"] for one in self._command("status").document["streams"] if one["stream"] == stream]
        found = [one.removeprefix("seapost ") for one in (text or "").split("`") if one.startswith(f"seapost {words}")]
        return f"{found[0]} --yes" if found else None

    def _dismiss(self, stream: str, what: str) -> None:
        if what in {"forked", "gaps", "stopped", "missed"}:
            self._accepted |= self.oracle.events.keys()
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
        """The state of each stream that needs a republication. The dispatcher must run.

        On the way, forks and late events are dismissed, and a destination gets the history that its database has.
        """
        for _ in range(8):
            rows = self._idle()
            if gaps := {stream: state for stream, state in rows if state == "gap"}:
                return gaps
            if doubtful := [stream for stream, state in rows if state == "restored"]:
                assert self._was_restored or self._was_copied, f"false alarm: {rows}"
                self._doubts += 1
                assert not self._command(self._advice(doubtful[0], "stream dismiss")).code
                continue
            held = [(stream, state) for stream, state in rows if state in {"forked", "late"}]
            if not held:
                missed = [stream for stream, state in rows if state == "missed"]
                if not missed:
                    break
                if command := self._advice(missed[0], "destination replay"):
                    assert len(self._roles) > 1, f"false alarm: {command}"
                    assert not self._command(command).code
                    continue
                assert self._is_history_late, f"false alarm: {rows}"
                return dict.fromkeys(missed, "missed")
            stream, state = held[0]
            may_be_late = self.given_up or self._is_history_late or len(rows) > 1
            assert self._was_restored or (state == "late" and may_be_late), f"false alarm: {rows}"
            if state == "late":
                late = self._query("select event_id from seapost.stream_event where hold = 'late'")
                self.given_up |= (steps := {self.steps_by_id()[event_id] for (event_id,) in late})
                self._feed.reported |= {(role, step) for role in self._roles for step in steps}
            self._dismiss(stream, state)
        if is_giving_up:
            self._feed.reported.update(self._unapplied())
        assert {row[1] for row in rows} == {"ok"}, f"nothing is owed: {rows}"
        assert not self._unapplied(), f"loss unreported: {self._unapplied()}"
        return {}

    def _idle(self, streams=None) -> list[tuple]:
        """Wait until the subscriber has taken two more of the producer's heartbeats and has nothing to do."""
        for stream in streams or self.release.feeds:
            broker = self._brokers[stream]
            last = self.processes.call(lambda broker=broker: max(broker.log, default=0))

            def is_heard(broker=broker, last=last) -> bool:
                done = broker.groups[self._name].done if self._name in broker.groups else ()
                bodies = [broker.log[at][1].body for at in done if at > last and at in broker.log]
                return sum(b'"former" : false' in one and b'"subscriber"' not in one for one in bodies) >= 2

            eventually(lambda is_heard=is_heard: self.processes.call(is_heard), what="heartbeats")

        def is_idle() -> list[tuple]:
            if (self._was_copied or self._has_ended_producer) and self._query(_SILENT):
                self._dismiss("orders", "silent")
            rows = self._query(_IDLE)
            # The query reads the clock at each use of the view, so these states can begin after its own test of them.
            return [] if any(row[1] in {"stopped", "silent"} for row in rows) else rows

        rows = eventually(is_idle, what="an idle subscriber")
        self.check()
        assert not self._query("select from seapost.stream_manifest"), "published back"
        return rows

    def _subscribe(self, streams=None) -> None:
        subscription = {"url": "nats://unused", "subscriber": self._name, "gap_seconds": 0.2, "start": self._start_at}
        subscription["destinations"] = self._roles if self._withheld else []
        roles = (self._roles or [ROLE]) + self._withheld
        subscription["public_key_files"] = self.processes.keys[1:]
        values = {
            "database": {"dsn": self._subscriber.dsn},
            "dispatcher": {"poll_seconds": (0.005, 0.01, 0.05)},
            "workload": {"private_key_file": self.processes.keys[0]},
            "destinations": dict.fromkeys(roles, DESTINATION)
            | ({shop.FEED: stream_destination("orders")} if self._publishes else {}),
            "subscriptions": dict.fromkeys(streams or self.release.feeds, subscription),
        }
        inboxes = [shop.inbox(role, role, role, {}) for role in roles]
        self.processes.enter("subscriber", Worker(*inboxes, settings=load_settings(values, environment={})))

    def _query(self, query: str) -> list[tuple]:
        with psycopg.connect(self._subscriber.dsn, autocommit=True) as connection:
            cursor = connection.execute(query)
            return cursor.fetchall() if cursor.description is not None else []
