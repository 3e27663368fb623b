"""DBOS: one workflow of transactional steps, each of which inserts a row through a SQLAlchemy session."""

# pyright: reportMissingImports=false, reportUnknownMemberType=false, reportUnknownVariableType=false
# pyright: reportUntypedFunctionDecorator=false, reportUnknownArgumentType=false
# The rival lives in an environment of its own, which the type checker does not see.

import asyncio

from dbos import DBOS, SQLAlchemyDatasource
from sqlalchemy import text


class Dbos:
    """Its system tables are in the application's database, as Seapost's are."""

    async def start(self, url: str) -> None:
        """Migrate and launch."""
        await asyncio.to_thread(self._launch, url)

    def _launch(self, url: str) -> None:
        DBOS(config={"name": "steps", "system_database_url": url, "log_level": "ERROR"})
        source, insert = SQLAlchemyDatasource.create(url), text("insert into item (n) values (:n)")

        @source.transaction()
        def put(n: int) -> None:
            source.sql_session().execute(insert, {"n": n})

        @DBOS.workflow()
        def load(steps: int) -> None:
            for n in range(steps):
                put(n)

        self._load = load
        DBOS.launch()

    async def run(self, steps: int) -> None:
        """Return after the last step."""
        await asyncio.to_thread(self._load, steps)

    async def close(self) -> None:
        """Stop its threads."""
        await asyncio.to_thread(DBOS.destroy)
