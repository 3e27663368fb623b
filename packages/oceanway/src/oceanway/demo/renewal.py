"""Rebuilds the operations view and cuts over to the new version while the demo runs (ORD-15 to ORD-18, SET-30).

| When | What |
|---|---|
| the first runs are settled | the next version and its delivery set are registered; one process serves both |
| | the version is built from this database's stored events, and follows as a shadow |
| half of the runs are settled | cutover in core's database; then the other four activate the delivery set |
| until the end | both versions are fed the events that are not delivered to them, so that a rollback is possible |
| at the end | both are verified as complete |
"""

from __future__ import annotations

import time
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from threading import Event
from typing import TYPE_CHECKING, Final, Self

import psycopg

from oceanway.contracts.release import PROJECTION, application
from oceanway.installation.layout import Database
from oceanway.installation.release import activate_release, register_release, version_of
from oceanway.installation.settings import load_settings
from oceanway.operations.versions import SERVER, rebuilt
from oceanway.pipeline.operations.projector import new_projection
from seapost import Projection
from seapost.internal import (
    Cutover,
    CutoverSettings,
    Feed,
    Rebuild,
    RebuildSettings,
    finish_if_followed,
    open_sync_pool,
    projection_cutover,
    projection_feed,
    prove,
)

if TYPE_CHECKING:
    from oceanway.demo.supervise import Platform
    from seapost.harness import Supervisor
    from seapost.internal import RebuildReport, SyncPool

ACTOR: Final = "oceanway.demo"
NEXT: Final = "2"
FOLLOWERS: Final = tuple(one for one in Database if one is not Database.CORE)


@dataclass(frozen=True, slots=True)
class Renewed:
    """The result of the rebuild.

    Attributes:
        events: applied by the rebuild, before and after the cutover.
        seconds: from the first event applied to the end of the build.
        switch_ms: how long the cutover blocked deliveries to the previous version.
        incomplete: the versions that failed the final completeness check.
    """

    events: int
    seconds: float
    switch_ms: float
    incomplete: tuple[str, ...]

    def line(self) -> str:
        """The line printed above the evidence line."""
        return f"rebuild: version={NEXT} events={self.events} seconds={self.seconds:.1f} switch_ms={self.switch_ms:.0f}"


class Renewal:
    """Runs the rebuild in a background thread. Call `tend` repeatedly; it returns quickly.

    Args:
        runs: the number of runs in the demo.
    """

    def __init__(self, platform: Platform, processes: Supervisor, *, runs: int) -> None:
        self._dsns = platform.dsns
        settings = load_settings(platform.config)
        self._login, self._login_dsn = SERVER.login_under(settings.trust.login_prefix), settings.process_dsn(SERVER)
        self._former, self._new = (rebuilt(one, lambda: self._login_dsn) for one in (PROJECTION[1], NEXT))
        self._processes = processes
        self._runs = runs
        self._thread = ThreadPoolExecutor(2, "oceanway-renewal")
        self._working: Future[None] | None = None
        self._half, self._over = Event(), Event()
        self._report: RebuildReport | None = None
        self._told: list[float] = []
        self._is_switched = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self._half.set()
        self._over.set()
        self._thread.shutdown()

    @property
    def is_switched(self) -> bool:
        """Whether readers and every producer have moved to the next version."""
        return self._is_switched

    def tend(self, finalized: int) -> None:
        """Start the next step if enough runs are settled; raise the background thread's error, if any."""
        if self._working is None and finalized:
            self._introduce()
            self._working = self._thread.submit(self._renew)
        if self._working is not None and self._working.done():
            self._working.result()
        if finalized * 2 >= self._runs:
            self._half.set()

    def end(self) -> Renewed:
        """After the last run, bring both versions up to date and verify them."""
        assert self._working is not None  # noqa: S101 - the day was settled, so the work has begun
        self._over.set()
        self._working.result()
        assert self._report is not None  # noqa: S101 - the work has ended
        with psycopg.connect(self._dsns[Database.CORE], autocommit=True) as connection:
            connection.execute("set role seapost_verifier")
            versions = (PROJECTION[1], NEXT)
            incomplete = [one for one in versions if not prove(connection, new_projection(one)).is_complete]
        _, stopped, *_, switched = self._told
        return Renewed(self._report.applied, self._report.seconds, (switched - stopped) * 1_000, tuple(incomplete))

    def _introduce(self) -> None:
        """Register the next version in every database, and restart the owning process to serve both versions."""
        routes = application((PROJECTION[0], NEXT))
        for dsn in self._dsns.values():
            register_release(dsn, routes, version=version_of(NEXT), actor=ACTOR)
        with psycopg.connect(self._dsns[Database.CORE]) as connection:
            self._new.register(connection, actor=ACTOR)
        self._processes.restart(SERVER.workload)

    def _renew(self) -> None:
        with open_sync_pool(self._login_dsn, part="renewal", size_max=4) as pool:
            self._report = Rebuild(self._new, self._login_dsn, actor=ACTOR, settings=RebuildSettings(workers=1)).run()
            _follow(self._new, pool, self._half)
            self._switch()
            beside = self._thread.submit(_follow, self._former, pool, self._over)
            _follow(self._new, pool, self._over)
            beside.result()

    def _switch(self) -> None:
        """Cut over in core's database, then in the other four (AMB-03)."""
        routes, version = application((PROJECTION[0], NEXT)), version_of(NEXT)
        settings = CutoverSettings(
            producers=FOLLOWERS,
            consumer_role=self._login,
            operator_role="seapost_operator",
            verifier_role="seapost_verifier",
        )
        dsn = self._dsns[Database.CORE]
        Cutover(
            self._new,
            dsn,
            delivery_set_version=version,
            definition_digest=bytes.fromhex(routes.definition(version).delivery_set_definition_digest),
            actor=ACTOR,
            settings=settings,
        ).run(lambda _: self._told.append(time.monotonic()))
        with psycopg.connect(dsn, autocommit=True) as connection:
            running = projection_cutover.under_way(connection, name=PROJECTION[0])
            assert running is not None  # noqa: S101 - it waits for the others
            for follower in FOLLOWERS:
                activate_release(self._dsns[follower], routes, version=version, actor=ACTOR)
                projection_cutover.activated(
                    connection, name=PROJECTION[0], token=running.token, producer=follower.value
                )
            finish_if_followed(connection, PROJECTION[0], actor=ACTOR)
        self._is_switched = True


def _follow(projection: Projection, pool: SyncPool, until: Event) -> None:
    """Feed a version the events that are not delivered to it, until `until` is set and it has caught up."""
    with pool.connection() as connection:
        token = projection_feed.claim(connection, target=projection.target, actor=ACTOR)
    feed = Feed(projection, pool, token)
    feed.run(until)
    feed.catch_up()
