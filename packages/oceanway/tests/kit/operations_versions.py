"""Two versions of the operations view in one database: built, fed and switched as an operator does."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from psycopg import Connection

from oceanway.contracts.release import application
from oceanway.installation.release import register_release
from oceanway.operations.versions import rebuilt
from oceanway.pipeline.operations.projector import new_projection
from packages.oceanway.tests.kit.operations_consumer import ROLE, prepare_role
from seapost.database.pool import open_sync_pool
from seapost.projections.completeness import Proof, prove
from seapost.projections.cutover import Cutover, CutoverSettings
from seapost.projections.feed import Feed
from seapost.projections.rebuild import Rebuild, RebuildReport, RebuildSettings
from seapost.store import projection_feed

if TYPE_CHECKING:
    from seapost.projections.projection import Projection
    from seapost.testing.databases import TestDatabase

ACTOR: Final = "tester"


class Versions:
    """The versions of the view over one database, and the steps that an operator takes."""

    def __init__(self, database: TestDatabase) -> None:
        self._database = database
        prepare_role(database)

    def view(self, version: str) -> Projection:
        """A version that asks nobody."""
        return rebuilt(version, lambda: self._database.dsn)

    def build(self, version: str) -> RebuildReport:
        """Make a version known, and build it from what the database keeps."""
        with self._database.connect(autocommit=True) as connection:
            self.view(version).register(connection, actor=ACTOR)
        settings = RebuildSettings(workers=2, batch=16, role=ROLE)
        return Rebuild(self.view(version), self._database.dsn, actor=ACTOR, settings=settings).run()

    def switch(self, version: str, delivery_set: str) -> None:
        """Switch readers and new events to a version, under a new delivery set."""
        routes = application(("operations", version))
        digest = register_release(self._database.dsn, routes, version=delivery_set)
        settings = CutoverSettings(
            consumer_role=ROLE, operator_role="seapost_operator", verifier_role="seapost_verifier"
        )
        Cutover(
            self.view(version),
            self._database.dsn,
            delivery_set_version=delivery_set,
            definition_digest=digest,
            actor=ACTOR,
            settings=settings,
        ).run()

    def feed(self, version: str) -> int:
        """Give a version what no delivery brought it; how many events it was."""
        view = self.view(version)
        view.inbox.close()
        with open_sync_pool(self._database.dsn, part="feed", role=ROLE, size_max=2) as pool:
            with pool.connection() as connection:
                token = projection_feed.claim(connection, target=view.target, actor=ACTOR)
            return Feed(view, pool, token).catch_up()

    def prove(self, version: str) -> Proof:
        """Prove a version, as the verifier."""
        with self._database.connect("seapost_verifier", autocommit=True) as connection:
            return prove(connection, new_projection(version))


def current(connection: Connection[Any]) -> str:
    """The version that is read."""
    row = connection.execute("select operations.view_current_v1()").fetchone()
    assert row is not None
    return str(row[0])
