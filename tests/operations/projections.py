"""Actions on a projection: reject, import, build, prove, cut over and waive."""

import json
import os
import time
from dataclasses import replace
from datetime import timedelta
from unittest.mock import patch
from uuid import UUID

import psycopg
from hypothesis import strategies as st

import seapost
from seapost.runtime import Worker, load_settings
from tests.kit.commands import Finished
from tests.operations import fold, shop, views
from tests.operations.fold import Fact
from tests.operations.model import BUSY, JOB, KEYS, PICKS, TRAFFIC, Model, Sale, action
from tests.operations.processes import DESTINATION, SECONDS_MAX
from tests.operations.retention import text_of
from tests.operations.routes import APPLICATION

PLACES = ("producer", "consumer", "subscriber")
"""The databases in which a projection can live."""
WAIVE = "waive --case OPS-1"
ROUNDS_MAX = 12
_OWN = (shop.VIEWS, shop.NOTES)
_VERSIONS = "select projection_version::int, state from seapost.projection_versions order by 1"


def _has_view(model: Model) -> bool:
    return model.release.view is not None


def _has_notes(model: Projections) -> bool:
    return model.place != "subscriber"


class Projections(Model):
    """Whenever `prove` or a cutover exits with 0, the version's table is the fold of the committed events.

    And every failed proof has a way out: in the end a new version is proved, with waivers only for known causes.
    """

    def __init__(self, *arguments, place: str, **options) -> None:
        super().__init__(*arguments, **options)
        self.place = place
        self.release.names_producer = True
        self.release.has_notes = _has_notes(self)
        self.release.routes_view = place != "subscriber"
        self.proofs = 0
        """How often the rule was checked."""
        self._facts: dict[int, Fact] = {}
        self._ids: dict[int, UUID] = {}
        self._due_days: dict[int, int] = {}
        self._notes: set[int] = set()
        """The notes that the producer has; `_saved_notes` are those of its backup."""
        self._saved_notes: set[int] = set()
        self._rejected: dict[int, int | None] = {}
        """For a step, the version that rejects it; None means all."""
        self._waived: dict[int, set[int]] = {}
        self._version = 0
        self._is_ready = self._has_imported = False

    @action(12, when=lambda self: not _has_view(self))
    def add_projection(self):
        """A first version, perhaps long after the first events."""
        self._prepare()
        self._version += 1
        assert self._run("register", self._version).code == 0
        self._route(self._version)

    @action(5, when=_has_notes, key=KEYS, delay_days=st.sampled_from([0, 0, 0, 60]))
    def note(self, key, delay_days=0):
        """Append an event that only every other version handles."""
        self._prepare()
        self.step += 1
        event_id, later = self.new_id(), self.site.now() + timedelta(days=delay_days) if delay_days else None
        with (connection := self.site.connection("producer")).transaction():
            event = shop.OrderNoted(step=self.step)
            seapost.append(connection, event, key=key, revision="next", event_id=event_id, not_before=later)
        self._record(Fact(self.step, key, "note"), event_id, delay_days)
        self._notes.add(self.step)

    @action(5, when=_has_view, key=KEYS, is_unusable=st.sampled_from([False, False, True]))
    def sell_rejected(self, key, *, is_unusable=False):
        """Append an event that the active version rejects, or every version."""
        self._rejected[self.step + 1] = None if is_unusable else self.release.view
        self.trade([Sale(key), "deliver"])

    @action(4, when=lambda self: _has_notes(self) and not self._has_imported, has_draft=st.booleans())
    def backfill(self, *, has_draft=False):
        """Import three notes of an aggregate of their own, and perhaps a row that is no event."""
        self._prepare()
        self._has_imported = True
        connection, steps = self.site.connection("producer"), range(self.step + 1, self.step + 4)
        self.step += 3
        rows = [(step, "Noted", "old", revision, json.dumps({"step": step})) for revision, step in enumerate(steps, 1)]
        connection.execute(views.LEGACY_TABLE)
        for row in [*rows, *[(0, "Draft", "draft", 1, "{}")] * has_draft]:
            connection.execute("insert into public.outbox values (%s, %s, %s, %s, %s, %s)", (*row, self.site.now()))
        is_routed = _has_view(self) and shop.takes_notes(self.release.view)
        views.loaded = views.legacy(shop.NOTES, *[shop.VIEWS] * is_routed)
        self.site.run(f"bootstrap run {views.LOADED}")
        query = "select event_id from seapost.event where aggregate_id = 'old' order by aggregate_revision"
        for step, (event_id,) in zip(steps, self.site.rows("producer", query), strict=True):
            self._record(Fact(step, "old", "note"), event_id, 0)
        self._notes.update(steps)

    @action(8, when=_has_view, pick=PICKS, is_rebuilt=st.booleans())
    def prove(self, pick=0, *, is_rebuilt=False):
        """Any version that is not retired, with or without a rebuild first."""
        versions = [version for version, state in self._view_rows(_VERSIONS) if state != "retired"]
        version = versions[-1 - pick % len(versions)]
        if is_rebuilt:
            self._rebuild(version)
        self._prove(version)

    @action(10, when=_has_view, is_repaired=st.booleans())
    def cut_over(self, *, is_repaired=False):
        """To a new version, with or without following the advice of its proofs first."""
        self._version += 1
        if is_repaired:
            assert self._run("register", self._version).code == 0
            self._repair_view(self._version)
        self._cut_over(self._version)

    @action(6, when=_has_view, meanwhile=TRAFFIC)
    def cut_over_in_steps(self, meanwhile=()):
        """Register, rebuild, register the routes and switch, with traffic after the rebuild."""
        self._version += 1
        version, label = self._version, f"view-{self._version}"
        assert self._run("register", version).code == 0
        self._rebuild(version)
        self.trade(meanwhile)
        application, _ = replace(self.release, view=version).build()
        shop.deployed = shop.subscriber(version) if self.place == "subscriber" else application
        self.site.succeed(f"routes apply {APPLICATION} --version {label} --register-only {self._flag()}")
        self._cut_over(version, f"--delivery-set {label}")

    @action(3, when=lambda self: _has_view(self) and self._version > 1)
    def roll_back(self):
        """To the newest former version, if a restore has left one."""
        for version in [version for version, state in self._view_rows(_VERSIONS) if state == "draining"][-1:]:
            self._cut_over(version)

    @action(4, when=_has_view)
    def repair_view(self):
        """Follow the advice of the active version's proofs."""
        self._repair_view(self.release.view)

    def trade(self, traffic) -> None:
        """After a restore of the projection's database, the code goes back to the version that readers see."""
        if self._is_ready and self._current() != self.release.view:
            self._route(self._current())
        super().trade(traffic)

    def forget_maintenance(self) -> None:
        """The producer was restored, and its routes are about to be applied."""
        super().forget_maintenance()
        self._notes = set(self._saved_notes)
        self.release.view = self._current() if self._is_ready else None

    def status(self) -> dict[str, dict]:
        """Without the projection's destinations, whose deliveries can wait for a waiver or a new version."""
        return {name: one for name, one in super().status().items() if name not in _OWN}

    def steps_by_id(self) -> dict[UUID, int]:
        """Notes too."""
        return {event_id: step for step, event_id in self._ids.items()}

    def verify_end(self) -> None:
        """Storage is not checked: a projection keeps its receipts and the index of events."""
        assert not self.oracle.missing(), f"lost: {self.oracle.missing()}"
        self.site.go_to(max(self.site.day, *self._due_days.values(), 0))
        if not _has_view(self):
            self.add_projection()
        self._version += 1
        assert self._run("register", self._version).code == 0
        assert (done := self._repair_view(self._version)).code == 0, f"no way out: {done.stdout}"
        assert (done := self._cut_over(self._version)).code == 0, f"proved, but no cutover: {done.stdout}"
        self.trade([Sale("z"), "deliver"])
        assert (done := self._repair_view(self._version)).code == 0, f"stops after the cutover: {done.stdout}"

    def _prepare(self) -> None:
        """Deploy the routes that the projection's history needs before its first event."""
        if not self._is_ready:
            self.deploy()
            if self.place == "subscriber" and not self.release.has_stream:  # a projection needs revision 1
                self.add_stream()
            self._is_ready = True

    def _sell(self, sale: Sale) -> None:
        self._prepare()
        super()._sell(sale)
        if self._was_restored and _has_view(self) and self.release.routes_view:  # their revisions are not moved ahead
            self.oracle.unnumbered |= {(role, self.step) for role in shop.ORDERED}
        if sale.fate != "rollback":
            self._record(Fact(self.step, sale.key, "change"), self.oracle.events[self.step].event_id, sale.delay_days)

    def _record(self, fact: Fact, event_id: UUID, delay_days: int) -> None:
        step = fact.step
        self._facts[step], self._ids[step], self._due_days[step] = fact, event_id, self.site.day + delay_days

    def _back_up(self, side: str) -> None:
        self._prepare()
        super()._back_up(side)
        if side == "producer":
            self._saved_notes = set(self._notes)

    def _settle(self) -> None:
        super()._settle()
        if self.processes.is_dispatching and self._is_ready:
            self._serve()

    def _serve(self) -> None:
        """Run a worker for the projection's destinations until they have nothing due."""
        source = self._dsn("subscriber" if self.place == "subscriber" else "producer")
        versions = [version for version, state in self._view_rows(_VERSIONS) if state != "retired"]
        inboxes = [self._projection(version).inbox for version in versions] + [views.notes()] * _has_notes(self)
        names = sorted({inbox.destination for inbox in inboxes})
        with psycopg.connect(source, autocommit=True) as connection:
            if not connection.execute(BUSY, (names,)).rowcount:
                return
            values = {
                "database": {"dsn": source},
                "consumer": {"dsn": self._dsn(self.place), "pool_size": 2},
                "dispatcher": {"poll_seconds": (0.005, 0.01, 0.05)},
                "destinations": dict.fromkeys(names, DESTINATION),
                "log": {"error_details": self.processes.error_details},
            }
            self.processes.enter("views", Worker(*inboxes, settings=load_settings(values, environment={})))
            deadline = time.monotonic() + SECONDS_MAX
            while busy := connection.execute(BUSY, (names,)).fetchall():
                assert time.monotonic() < deadline, f"never settles: {busy}"
                time.sleep(0.01)
        self.processes.stop("views")

    def _route(self, version: int | None, options: str = "") -> None:
        """Deploy the code that routes to a version."""
        self.release.view = version
        was_dispatching = self.processes.is_dispatching
        self._build()
        self._apply_routes(options)
        if was_dispatching:
            self._start()

    def _apply_routes(self, options: str) -> None:
        if self.place == "subscriber":
            shop.deployed, options = shop.subscriber(self.release.view), f"{options} {self._flag()}"
        self.site.succeed(f"routes apply {APPLICATION} --exclusive {options}")

    def _cut_over(self, version: int, options: str = "") -> Finished:
        self._await_stream()
        done = self._run(f"cutover {options}", version)
        if done.code == 0:
            self._verify(version)
        self._route(self._current())
        return done

    def _rebuild(self, version: int) -> Finished:
        self._await_stream()
        section = "CONSUMER" if self.place == "consumer" else "DATABASE"
        with patch.dict(os.environ, {f"SEAPOST_{section}_ROLE": "seapost_consumer"}):
            return self._run("rebuild --on-poison skip", version)

    def _prove(self, version: int) -> Finished:
        self._await_stream()
        done = self._run("prove", version)
        if done.code == 0:
            self._verify(version)
        return done

    def _repair_view(self, version: int) -> Finished:
        """Take the ways out that the commands name, but waive only what the model knows to be beyond repair."""
        self.repair()
        source = self._flag() if self.place == "subscriber" else ""
        for _ in range(ROUNDS_MAX):
            built = self._rebuild(version)
            done = self._prove(version)
            if done.code == 0:
                break
            self._waive(version, done.document, built)
            if _has_view(self):
                for command in ("resume {} --without-reconcile", "retry-now {}", f"replay {{}} --undelivered {JOB}"):
                    self.site.run(f"destination {command.format(shop.VIEWS)} {source}")
                self.site.run(f"quarantine redeliver --destination {shop.VIEWS} {JOB} {source}")
            self.trade(["deliver"])
        return done

    def _waive(self, version: int, proof: dict, built: Finished) -> None:
        waived, steps = self._waived.setdefault(version, set()), self.steps_by_id()
        applied = {row.step for row in self._table(version)}
        unusable = {step for step, one in self._rejected.items() if one is None} - applied
        was_forked = self.place != "producer" and self._facts.keys() - self._committed()
        if was_forked:  # the projection's database may have other events for the same revisions
            unusable |= {steps[UUID(one)] for one in proof.get("unappliedEvents", ())}
        options = [f"--event {self._ids[step]}" for step in unusable]
        waived |= unusable
        lost = self._lost()
        present = {archive.name for archive in self._archives()}
        for side in ("producer", "consumer") if lost or self._needs_repair else ():
            names = self.site.rows(side, "select source_id from seapost.archive where sealed_at is not null")
            options += [f"--archive {name}" for (name,) in names if name not in present]
        waived |= lost
        if any(one.get("legacyRows") for one in (proof, *proof["producers"])):
            options.append("--legacy-rows")
        if gone := [one for producer in proof["producers"] for one in producer.get("lostEvents", ())]:
            assert not {steps[UUID(one)] for one in gone} & self._committed(), f"not lost: {gone}"
            options.append("--lost keep")
        if proof["openGaps"] and (waived or self._was_restored or self._dismissed()):
            options.append("--revision all")
        if options:
            assert (done := self._run(f"{WAIVE} {' '.join(options)}", version)).code == 0, done.stdout + built.stdout

    def _verify(self, version: int) -> None:
        self.proofs += 1
        kinds = {"change", "note"} if shop.takes_notes(version) and _has_notes(self) else {"change"}
        facts = [fact for fact in self._facts.values() if fact.kind in kinds]
        committed, day = self._committed(), self.site.day
        delayed = {step for step in committed if self._due_days[step] > day}
        # Once its deliveries are retired, nothing records an event's delay.
        owed = {step for _, step in self.oracle.outbox.owed if self.oracle.events[step].due_day > day}
        required = fold.due((fact for fact in facts if fact.step in committed), delayed)
        excused = self._waived.get(version, set()) | self._dismissed()
        if self.place == "producer":
            facts = [fact for fact in facts if fact.step in committed]
        else:
            excused |= self._facts.keys() - committed
        if self.place == "consumer":  # reconciled or not, an event that a restore has lost stays only by a waiver
            kept = self.site.rows("consumer", "select subject from seapost.projection_waiver where kind = 'lost_event'")
            lost = {row.step for row in self._table(version)} - committed
            lost -= {
                step for step in lost if (str(self._ids[step]),) in kept or self.site.day > self._due_days[step] + 40
            }
            assert not lost, f"proved with lost events: {sorted(lost)}"
        if self.place == "subscriber":
            required &= self.published()
        fold.verify(self._table(version), facts, required=required, excused=excused, early=delayed & owed)

    def _committed(self) -> set[int]:
        return self.oracle.outbox.steps | self._notes

    def _lost(self) -> set[int]:
        """The events that are neither in the producer's database nor in one of its archives."""
        stored = {event_id for (event_id,) in self.site.rows("producer", "select event_id from seapost.event")}
        text = b"".join(map(text_of, self._archives()))
        return {
            step
            for step in self._committed()
            if self._ids[step] not in stored and str(self._ids[step]).encode() not in text
        }

    def _dismissed(self) -> set[int]:
        return self.given_up if self.place == "subscriber" else set()

    def _await_stream(self) -> None:
        """A subscriber can only vouch for what the stream has told it."""
        if self.place == "subscriber":
            self.trade(["deliver"])
            self._read()
            self._serve()

    def _run(self, command: str, version: int) -> Finished:
        views.loaded = self._projection(version)
        self.history.append(f"    version {version}:")
        return self.site.run(f"projection {command} {views.LOADED} {self._flag()}")

    def _projection(self, version: int) -> seapost.Projection:
        return views.projection(version, lambda one, step: self._rejected.get(step, 0) in {None, one})

    def _table(self, version: int) -> list[Fact]:
        return [Fact(*row) for row in self._view_rows(f"select step, key, kind from public.view_{version} order by n")]  # noqa: S608

    def _current(self) -> int | None:
        return self._view_rows(f"select seapost.projection_current('{shop.VIEW}')::int")[0][0]

    def _view_rows(self, query: str) -> list[tuple]:
        return self._query(query) if self.place == "subscriber" else self.site.rows(self.place, query)

    def _dsn(self, place: str) -> str:
        return (self._subscriber if place == "subscriber" else self.site.databases[place]).dsn

    def _flag(self) -> str:
        if self.place == "subscriber":
            return f"--dsn '{self._dsn(self.place)}'"
        return "--consumer" * (self.place == "consumer")
