"""The tutorial that deploys two services: as it is written, and with each step or setting left out."""

import re
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

import pytest

from tests.kit.deployments import SECONDS_MAX, Site, Started, new_site
from tests.kit.documents import ROOT, Block, blocks_of
from tests.kit.eventually import eventually

pytestmark = pytest.mark.timeout(300)

BLOCKS: Final = blocks_of(ROOT / "docs/events/two-services.md")
PREPARE: Final = ("databases", "keys", "migrate shop", "migrate billing")
DEPLOY: Final = (*PREPARE, "billing", "shop", "order")
ROLL_OUT: Final = ("edit", "migrate again", "new shop", "refund", "status", "new billing")
STEPS: Final = dict(zip((*DEPLOY, *ROLL_OUT), (one for one in BLOCKS if one.order.startswith("run")), strict=True))
SETTING: Final = r"DATABASE_URL|SEAPOST_\w+"
ORDER, REFUND = ("order-1", 1990), ("order-1", -500)


class Omission(NamedTuple):
    """A step, the part of it that is left out, and the words that must then be printed; None if it is harmless."""

    step: str
    part: str
    named_by: str | None


ALL: Final = r"(?s).+"
OMISSIONS: Final = (
    Omission("databases", ALL, 'database "shop" does not exist'),
    Omission("keys", ALL, "SEAPOST_WORKLOAD_PRIVATE_KEY; `seapost init --keys`"),
    Omission("migrate shop", ALL, "run `seapost migrate`"),
    Omission("migrate shop", "--app shop", r"routes\.differ.*seapost migrate --app"),
    Omission("migrate shop", "--grant shop", "seapost migrate --grant shop"),
    Omission("migrate billing", ALL, "run `seapost migrate`"),
    Omission("migrate billing", "--grant billing", "seapost migrate --grant billing"),
    Omission("billing", ALL, r'"level": "warning".*(?i:refused|connect).*"billing"|"billing".*(?i:refused|connect)'),
    Omission("billing", r"DATABASE_URL=\S+", "must be set; use .*DATABASE_URL"),
    Omission("billing", r"\$\(grep SEAPOST_RECEIVER_PUBLIC_KEYS .*\)", "unless SEAPOST_RECEIVER_PUBLIC_KEYS does"),
    Omission("shop", ALL, "Failed to connect"),
    Omission("shop", r"DATABASE_URL=\S+", "must be set; use .*DATABASE_URL"),
    Omission("shop", r"\$\(grep SEAPOST_WORKLOAD_PRIVATE_KEY .*\)", "or else SEAPOST_WORKLOAD_PRIVATE_KEY"),
    Omission("shop", r"SEAPOST_DESTINATIONS_BILLING_URL=\S+", r"destinations\.billing\.url: must be set"),
    Omission("shop", r"SEAPOST_DESTINATIONS_BILLING_ALLOW_NETWORKS=\S+", "allow_networks"),
    Omission("order", ALL, None),
    Omission("edit", r"application\.route.*", "EventNotRoutable"),
    Omission("edit", r"(?s)cat >> billing.*", "no handler"),
    Omission("migrate again", ALL, r"routes\.differ.*order\.refunded"),
    Omission("new shop", ALL, "Failed to connect"),
    Omission("status", ALL, None),
    Omission("new billing", ALL, "no handler"),
)


class Reader:
    """Follows the tutorial, and goes on whatever a command answers."""

    def __init__(self, site: Site, omission: Omission | None = None) -> None:
        self._site, self._omission = site, omission
        self._servers: dict[str, Started] = {}
        for block in BLOCKS:
            if block.order.startswith("file: "):
                (site.folder / block.order.removeprefix("file: ")).write_text(block.text)

    def follow(self, *steps: str, until: Callable[[], object] = lambda: False) -> None:
        """Run the steps, stopping early once `until` holds."""
        for step in steps:
            block, text = STEPS[step], STEPS[step].text
            if self._omission is not None and self._omission.step == step:
                text, count = re.subn(self._omission.part, "", text)
                assert count == 1
            if text.strip() and not until():
                self._run(block, text, until)

    def _run(self, block: Block, text: str, until: Callable[[], object]) -> None:
        site = self._site
        if "background" in block.order:
            port = re.findall(r"--port (\d+)", text)[0]
            if port in self._servers:
                self._servers[port].stop()
            self._servers[port] = site.start(f"exec {text}")
            site.wait_for_port(self._servers[port], port, until)
            return

        def printed() -> bool:
            started = site.start(text)
            code = started.process.wait(SECONDS_MAX)
            assert code == 0 or self._omission is not None, text
            return block.order.partition("until: ")[2] in started.output or bool(until())

        eventually(printed, what=block.order, deadline_seconds=SECONDS_MAX)


@pytest.fixture(scope="module")
def migrated() -> Iterator[Site]:
    """A stopped site after the steps that start no process, to be copied."""
    with new_site() as site:
        Reader(site).follow(*PREPARE)
        site.server.stop()
        yield site


def wait_for_ledger(site: Site, *lines: tuple[str, int]) -> None:
    """Wait until billing has exactly these lines, and the shop nothing left to deliver."""

    def is_settled() -> bool:
        unsettled = site.rows("shop", "select from seapost.outbox_deliveries where status <> 'acknowledged'")
        return not unsettled and site.rows("billing", "select * from ledger order by cents desc") == list(lines)

    eventually(is_settled, what=f"the ledger {lines}", deadline_seconds=SECONDS_MAX)


def test_the_tutorial_stays_within_its_budget() -> None:
    """Eight commands with the installation, five settings, no TOML; and no step or setting escapes the test below."""
    commands = [line for step in DEPLOY for line in STEPS[step].text.replace("\\\n", "").splitlines()]
    assert 1 + len(commands) <= 8
    assert len(set(re.findall(SETTING, "".join(one.text for one in BLOCKS)))) <= 5
    assert not any("toml" in one.text + one.order for one in BLOCKS)
    assert {one.step for one in OMISSIONS} >= set(STEPS) - {"refund"}  # a customer's request, like "order"
    for step in DEPLOY:
        omitted = "".join(one.part for one in OMISSIONS if one.step == step)
        assert set(re.findall(SETTING, STEPS[step].text)) == set(re.findall(SETTING, omitted))


@pytest.mark.scenario
def test_the_tutorial_bills_an_order_and_then_a_new_event_type(migrated: Site) -> None:
    """Every command succeeds, and the refund arrives without an operator although billing was replaced last."""
    with new_site(migrated) as site:
        reader = Reader(site)
        reader.follow(*DEPLOY[len(PREPARE) :])
        wait_for_ledger(site, ORDER)
        reader.follow(*ROLL_OUT)
        wait_for_ledger(site, ORDER, REFUND)


@pytest.mark.scenario
@pytest.mark.parametrize("omission", OMISSIONS, ids=lambda one: f"{one.step} {one.part}".removesuffix(f" {ALL}"))
def test_an_omission_is_harmless_or_named_within_a_minute(omission: Omission, request: pytest.FixtureRequest) -> None:
    """Named in the output of the tutorial's own commands."""
    steps = list(DEPLOY if omission.named_by and omission.step in DEPLOY else STEPS)
    original = None if omission.step in PREPARE else request.getfixturevalue("migrated")
    steps = steps if original is None else steps[len(PREPARE) :]
    with new_site(original) as site:
        reader = Reader(site, omission)
        if omission.named_by is None:
            reader.follow(*steps)
            wait_for_ledger(site, *([REFUND] if omission.step == "order" else [ORDER, REFUND]))
            return

        def is_named() -> bool:
            return re.search(omission.named_by, site.output) is not None

        before = steps.index(omission.step)
        reader.follow(*steps[:before])
        assert not is_named() or omission.step == "new billing"
        reader.follow(*steps[before:], until=is_named)
        eventually(is_named, what=omission.named_by, deadline_seconds=SECONDS_MAX)
