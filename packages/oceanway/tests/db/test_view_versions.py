"""The operations view built anew beside the one that is read: the same rows, one switch, and a way back."""

import json
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, LiteralString

import pytest
from psycopg import Connection

from oceanway.contracts.events import EVENTS
from oceanway.contracts.release import application
from oceanway.installation.layout import Database
from oceanway.installation.release import activate_release, check_release, current_view, projected_versions, version_of
from oceanway.pipeline.operations.queries import Audience, IdentifierKind, find
from packages.oceanway.tests.kit.database import new_database
from packages.oceanway.tests.kit.operations import Life, Told
from packages.oceanway.tests.kit.operations_cases import BillingPeer
from packages.oceanway.tests.kit.operations_consumer import ROLE, Consumer, projecting, shown
from packages.oceanway.tests.kit.operations_versions import Versions, current
from seapost.cli.main import run
from seapost.model.errors import InvalidSetting
from seapost.model.outcome import Acknowledged
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.lifecycle.user_code import load_application, load_projection
from seapost.testing.databases import DatabaseServer, TestDatabase

LIVES = 8
ATTEMPTS_MAX = 5_000
SIGN = "update operations.operation_summary set run_admission_manifest_ref = 'row of ' || projection_version"


@pytest.fixture
def database(database_server: DatabaseServer) -> Iterator[TestDatabase]:
    """Give a database of Core and Operations that this test switches as it likes."""
    made = new_database(database_server, Database.CORE)
    yield made
    database_server.drop(made)


@pytest.fixture
def connection(database: TestDatabase) -> Iterator[Connection[Any]]:
    """Give an onlooker."""
    with database.connect(autocommit=True) as session:
        yield session


@pytest.fixture
def billing() -> BillingPeer:
    """Give billing as a peer in memory."""
    return BillingPeer()


def lives(billing: BillingPeer, connection: Connection[Any], number: int) -> dict[str, list[Told]]:
    """Runs with exposures, late commands and cases, by identifier; what they tell, in order."""
    told: dict[str, list[Told]] = {}
    for _ in range(number):
        life = Life()
        cases = billing.know(life)
        cases.reserve(connection, 2)
        told[life.run_id] = [
            *(life.run_created(), life.wallet_reserved(), cases.request(1), cases.resolve(1), life.finalize("7")),
            *(life.adjust("-1"), *life.open_exposure("3"), *life.close("charge"), life.adjust("1"), cases.request(2)),
        ]
    return told


def until_accepted(consumer: Consumer, told: Told) -> None:
    """Deliver an event again and again, as a dispatcher does while a switch holds the version."""
    for _ in range(ATTEMPTS_MAX):
        if isinstance(consumer.deliver(told)[0], Acknowledged):
            return
    raise AssertionError(f"{type(told.event).__name__} is never applied")


def assert_equal(connection: Connection[Any], run_ids: Iterable[str]) -> None:
    """Require both versions to hold the same rows of these runs."""
    for run_id in run_ids:
        first = shown(connection, run_id)
        assert first["operation_summary"]
        assert shown(connection, run_id, "2") == first


@pytest.mark.scenario
@pytest.mark.req("AMB-39", "SET-30", "ORD-17", "ORD-18", "OPS-05")
def test_a_version_built_and_switched_to_under_deliveries_shows_the_same(
    database: TestDatabase, connection: Connection[Any], billing: BillingPeer
) -> None:
    """Deliveries go on through build, freeze and switch; afterwards both versions are complete, and equal by row."""
    versions, told = Versions(database), lives(billing, connection, LIVES)
    events = [one for every in zip(*told.values(), strict=True) for one in every]
    half = len(events) // 2

    def renew() -> int:
        report = versions.build("2")
        versions.switch("2", version_of("2"))
        return report.applied

    with projecting(database, billing) as projector, ThreadPoolExecutor(1) as beside:
        for one in events[:half]:
            projector.accept(one)
        renewing = beside.submit(renew)
        for one in events[half:]:
            until_accepted(projector, one)
        assert renewing.result() >= half
    versions.feed("2")
    assert current(connection) == "2"
    assert_equal(connection, told)
    assert [versions.prove(one).result for one in ("1", "2")] == ["complete_for_supported_scope"] * 2


@pytest.mark.req("OPS-11", "SET-32", "AMB-39", "AMB-03")
def test_a_gap_between_events_of_two_versions_heals_on_both(
    database: TestDatabase, connection: Connection[Any], billing: BillingPeer
) -> None:
    """One revision was frozen to the old version, the next to the new one: each gets the other's by its feed."""
    versions, life = Versions(database), Life()
    billing.know(life)
    with projecting(database, billing) as old:
        old.accept(life.run_created(), life.wallet_reserved(), life.finalize("7"))
        assert versions.build("2").is_complete
        versions.switch("2", version_of("2"))
        with projecting(database, billing, version="2") as new:
            first, second = life.adjust("-1"), life.adjust("2")
            assert new.code(second) == "revision_gap"
            old.accept(first)
            assert new.code(second) == "revision_gap"
            assert versions.feed("2") == 1
            new.accept(second)
        assert versions.feed("1") == 1
    assert_equal(connection, [life.run_id])
    assert connection.execute("select sum(open_gaps) from seapost.projection_versions").fetchone() == (0,)


@pytest.mark.scenario
@pytest.mark.req("SET-30", "SET-37", "REF-05")
def test_one_can_go_back_and_the_release_stays_the_release(
    database: TestDatabase, connection: Connection[Any], billing: BillingPeer
) -> None:
    """Readers follow there and back; at every stage processes start, and installing again changes nothing."""
    versions, life = Versions(database), Life()
    billing.know(life)
    with projecting(database, billing) as old:
        old.accept(life.run_created())
        versions.build("2")
        seen: list[tuple[str, str]] = []
        for version, delivery_set in (("2", version_of("2")), ("1", "1.2.1")):
            versions.switch(version, delivery_set)
            connection.execute(SIGN)
            with database.connect("oceanway_operations_service") as reader:
                [operation] = find(reader, IdentifierKind.RUN, life.run_id, Audience.OPERATOR).operations
            seen.append((current(connection), operation["run"]["runAdmissionManifestRef"]))
            check_release(connection, application(), EVENTS)
            view = current_view(database.dsn)
            assert not activate_release(database.dsn, application(("operations", view)), version=version_of(view))
        assert seen == [("2", "row of 2"), ("1", "row of 1")]
    assert projected_versions(database.dsn, "operations") == ["1", "2"]
    connection.execute("update seapost.projection_version set state = 'retired' where projection_version = '2'")
    assert projected_versions(database.dsn, "operations") == ["1"]


DAMAGES: dict[str, LiteralString] = {
    "a line of the timeline is gone": "delete from operations.timeline_entry where event_type like 'wallet%'",
    "an amount was altered": "update operations.settlement_dimension set adjusted_amount = adjusted_amount + 1",
    "an event was altered": "update operations.timeline_entry set envelope_sha256 = sha256('')",
}


@pytest.mark.req("ORD-05")
@pytest.mark.parametrize("damage", DAMAGES)
def test_a_view_that_does_not_follow_from_its_events_is_not_proved(
    database: TestDatabase, connection: Connection[Any], billing: BillingPeer, damage: str
) -> None:
    """Rows changed behind the projector's back: the receipts are all there, and yet the version is not complete."""
    life = Life()
    billing.know(life)
    with projecting(database, billing) as projector:
        projector.accept(life.run_created(), life.wallet_reserved(), life.finalize("7"), life.adjust("-1"))
    versions = Versions(database)
    assert versions.prove("1").is_complete
    connection.execute(DAMAGES[damage])
    assert versions.prove("1").result == "unknown"


@pytest.mark.scenario
@pytest.mark.req("SET-30", "AMB-39", "F39")
def test_an_operator_builds_proves_switches_and_goes_back_by_commands(
    database: TestDatabase,
    connection: Connection[Any],
    billing: BillingPeer,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
) -> None:
    """`seapost projection` on the view, with OceanWay's own settings for the answers that owners gave."""
    told = lives(billing, connection, 2)
    with projecting(database, billing) as projector:
        for one in (one for events in told.values() for one in events):
            projector.accept(one)
    config = tmp_path / "oceanway.toml"
    config.write_text(f"[databases]\ncore = {json.dumps(database.dsn)}\n[trust]\nown_logins = false\n")
    monkeypatch.setenv("OCEANWAY_CONFIG", str(config))
    monkeypatch.setenv("SEAPOST_DATABASE_DSN", database.dsn)

    def seapost(*arguments: str, role: str = "") -> ExitCode:
        with monkeypatch.context() as changed:
            if role:
                changed.setenv("SEAPOST_DATABASE_ROLE", role)
            return run([*arguments, "--json"])

    for version, delivery_set in (("2", "1.2"), ("1", "1.2.1")):
        view, routes = (f"oceanway.operations.versions:{kind}_{version}" for kind in ("view", "routes"))
        steps = [
            seapost("routes", "apply", routes, "--version", delivery_set, "--register-only"),
            seapost("projection", "register", view),
            seapost("projection", "rebuild", view, role=ROLE),
            seapost("projection", "cutover", view, "--delivery-set", delivery_set),
            seapost("projection", "prove", view),
            seapost("projection", "status", view),
        ]
        assert steps == [ExitCode.DONE] * len(steps)
        assert current(connection) == version
    assert_equal(connection, told)


def test_operators_name_versions_by_number() -> None:
    """`seapost projection` and `seapost routes` find any version; another name is refused."""
    module = "oceanway.operations.versions"
    assert load_projection(f"{module}:view_3").target.version == "3"
    assert load_application(f"{module}:routes_3").name == "oceanway"
    with pytest.raises(InvalidSetting, match="has no attribute 'view_three'"):
        load_projection(f"{module}:view_three")
