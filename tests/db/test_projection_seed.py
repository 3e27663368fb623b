"""A version's `migration` may insert initial rows. Rows from elsewhere still fail its proof."""
# ruff: noqa: S608 - the versions are the tests' own

import pytest

import seapost
from seapost.model.errors import NotReady
from seapost.projections.completeness import prove
from seapost.projections.cutover import Cutover
from seapost.projections.rebuild import Rebuild
from seapost.testing import run_until_idle
from tests.kit import dashboard as kit

pytestmark = pytest.mark.req("REF-05")

SEED = "create table public.total_{0} (cents int); insert into public.total_{0} values (0)"


def total(version, migration):
    """A version whose handler only updates its one row."""
    made = seapost.Projection("dashboard", version, tables=[f"public.total_{version}"], migration=migration)
    for kind in kit.Named, kit.Billed:
        made.on(kind)(lambda tx, event, _: tx.execute(f"update total_{version} set cents = cents + {event.n}").close())
    return made


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize(
    ("migration", "is_right"),
    [
        (SEED.format(2), True),
        ("create table public.total_2 (like total_1); insert into total_2 values (0)", True),
        ("create table public.total_2 as select * from total_1", False),
        ("alter table leftover rename to total_2; insert into total_2 values (0)", False),
    ],
    ids=["seeded", "like the first", "copied", "older rows"],
)
def test_a_cutover_accepts_only_the_rows_that_the_migration_has_made(database, migration, is_right):
    """A copy of the first version's total would be doubled by the rebuild."""
    first, second = kit.deploy(database, total("1", SEED.format(1))), total("2", migration)
    with database.connect(autocommit=True) as connection:
        connection.execute("create table leftover as select 7 as cents")
    with database.connect(autocommit=True) as connection:
        kit.append(connection, range(4))
        run_until_idle(database, first)
        assert prove(connection, first).is_complete
        second.register(connection, actor="tester")
        Rebuild(second, database.dsn, actor="tester").run()
        if not is_right:
            with pytest.raises(NotReady, match="changed outside its handlers"):
                Cutover(second, database.dsn, actor="tester").run()
            return
        Cutover(second, database.dsn, actor="tester").run()
        assert connection.execute("select cents from total_2").fetchall() == [(6,)]
        connection.execute("insert into total_2 values (1)")
        second.register(connection, actor="tester")
        assert not prove(connection, second).is_complete
