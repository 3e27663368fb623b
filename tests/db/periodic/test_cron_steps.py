"""A step cannot be larger than its field."""

from datetime import UTC, datetime, timedelta

import pytest

import seapost
from seapost.errors import ContractError
from tests.db.console.test_task_search import console
from tests.db.periodic.test_ticks import HOUR, Due, appended, clock, run, shop  # noqa: F401 - a fixture
from tests.kit import commands
from tests.kit.html_pages import read

pytestmark = pytest.mark.req("PER-01")


def declared(expression):
    """The schedule's times."""
    application = seapost.Application("shop")
    application.periodic("report", expression, Due())
    return next(iter(application.schedules)).cron


@pytest.mark.parametrize(
    ("expression", "rule"),
    [
        ("*/90 * * * *", "minute field can be at most 60"),
        ("5,0-59/61 * * * *", "minute field can be at most 60"),
        ("0 */36 * * *", "hour field can be at most 24"),
        ("*/5 3/25 * * *", "hour field can be at most 24"),
        ("0 0 */32 * *", "day field can be at most 31"),
        ("0 0 1 jan/13 *", "month field can be at most 12"),
        ("0 0 * * */8", "weekday field can be at most 7"),
        ("0 0 * * MON-SUN/14", "weekday field can be at most 7"),
    ],
)
def test_a_step_beyond_its_field_is_refused(expression, rule):
    """By an application and by a queue."""
    with pytest.raises(ContractError, match=f"step of the {rule}"):
        declared(expression)
    with pytest.raises(ContractError, match=f"step of the {rule}"):
        seapost.Queue().task(name="report", cron=expression)(lambda: None)


@pytest.mark.parametrize(
    ("expression", "hours"),
    [
        ("*/1 * * * *", 1 / 60),
        ("*/15 * * * *", 0.25),
        ("*/60 * * * *", 1),
        ("0-59/060 * * * *", 1),
        ("5/30 * * * *", 0.5),
        ("0 */12 * * *", 12),
        ("0 */24 * * *", 24),
        ("0 9-17/4 * * MON-FRI", 4),
        ("0 0 */31 * *", 31 * 24),
        ("0 0 L * *", 31 * 24),
        ("0 0 1 */12 *", 365 * 24),
        ("0 0 * * */7", 7 * 24),
        ("0 0 * * SAT-SUN", 24),
        ("0 0 * * 5#2", 35 * 24),
        ("@weekly", 7 * 24),
    ],
)
def test_a_step_up_to_the_size_of_its_field_is_right(expression, hours):
    """The time between the first two runs from Wednesday, 1 July 2026."""
    cron = declared(expression)
    first = cron.after(datetime(2026, 7, 1, tzinfo=UTC) - timedelta(seconds=1))
    assert cron.after(first) - first == timedelta(hours=hours)


@pytest.mark.scenario
async def test_a_stored_schedule_with_such_a_step_opens_and_runs(database, clock, tmp_path):  # noqa: F811
    """Release 0.14.0 stored it. Its missed runs follow it, at each full hour."""
    database.route(shop())
    database.connect(autocommit=True).execute("update seapost.schedule set cron = '*/90 * * * *'")
    assert "*/90 * * * *" in commands.seapost("status", "--dsn", database.dsn, folder=tmp_path).stdout
    assert "*/90 * * * *" in await read(console(database), "/")
    clock.advance(2 * HOUR)
    await run(database, shop())
    assert appended(database) == [1, 2]
