"""What an operator retired by ID is sent again only on request."""

import pytest

import seapost
from seapost import Destination
from seapost.cli.main import run
from tests.kit.builders import BILLING, PLACED, SHIPPED
from tests.kit.redelivery import Jobs, claimed, retire

pytestmark = pytest.mark.req("RTY-06")


class Noted(seapost.Event, type="note.written@1", producer="shop"):
    """An event without content."""


@pytest.mark.scenario
@pytest.mark.parametrize("way", ["--withdrawn", "--event={}"])
def test_a_replay_leaves_out_a_withdrawn_delivery_and_says_how_to_send_it(database, lean_kernel, capsys, way):
    """What was retired by type is sent. Once an operator has sent the withdrawn one, it is like any other."""
    [withdrawn], [by_type] = lean_kernel.append_new(PLACED), lean_kernel.append_new(SHIPPED)
    assert (retire(database, withdrawn), retire(database, flags=["--type", SHIPPED])) == (0, 0)

    def replay(*flags):
        capsys.readouterr()
        assert run(["destination", "replay", BILLING, *flags, "--case=C", "--yes", "--dsn", database.dsn]) == 0
        return capsys.readouterr().out

    for flags in (["--dry-run"], ["--undelivered"]):
        said = replay(*flags)
        assert "1 left out: an operator retired them by ID" in said
        assert "--withdrawn" in said
    assert claimed(lean_kernel) == [by_type]
    assert "left out" not in replay(way.format(withdrawn))
    [claim] = lean_kernel.claim()
    assert claim.fence.event_id == withdrawn
    lean_kernel.acknowledge(claim)
    assert "left out" not in replay()
    assert claimed(lean_kernel) == [withdrawn]


async def test_an_application_that_names_the_event_does_not_send_it(database, lean_kernel):
    """The webhook guide's Resend button replays by ID for a customer."""
    jobs, named = await Jobs.open(database), {"destination": BILLING, "event_ids": lean_kernel.append_new()}
    assert await jobs.run("retire", **named) == 1
    preview = await jobs.preview("replay", **named)
    assert (preview.total, preview.problems["withdrawn"].event_ids) == (0, named["event_ids"])
    assert (await jobs.start(preview)).processed == 0
    assert await jobs.run("replay", **named, withdrawn=True) == 1


@pytest.mark.parametrize(
    ("old", "later", "total"),
    [
        (Destination("old", webhook=True), [Destination("new", webhook=True)], 1),
        (Destination("old"), [Destination("new", webhook=True)], 1),
        (Destination("old"), [Destination("new", consumer="old")], 1),
        (Destination("old"), [Destination("new")], 2),
        (Destination("old", webhook=True), [Destination("old", webhook=True), Destination("new", webhook=True)], 2),
    ],
    ids=["webhook", "converted", "inbox", "another consumer", "a second webhook"],
)
async def test_a_withdrawal_follows_a_rename(database, old, later, total):
    """It does not keep the event from another receiver."""

    def route(*destinations):
        application = seapost.Application("shop")
        application.route(Noted, *destinations)
        database.route(application)

    route(old)
    with database.connect() as connection:
        event_ids = [seapost.append(connection, Noted()) for _ in range(2)]
    jobs = await Jobs.open(database)
    assert await jobs.run("retire", destination="old", event_ids=event_ids[:1]) == 1
    assert await jobs.run("retire", destination="old", event_types=["note.written@1"]) == 1
    route(*later)
    assert await jobs.run("replay", destination="new", undelivered=True) == total
