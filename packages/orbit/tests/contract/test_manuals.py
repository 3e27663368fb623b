"""The manuals state what the specification says that they must, and claim nothing that they must not."""

import re
from typing import Final

import pytest

from orbit.model.codes import CODES
from orbit.server.http.operations import OPERATIONS
from tests.kit.tree import ROOT

DOCS: Final = ROOT / "docs"
MANUAL: Final = "orbit/api.md"
SDK: Final = "orbit/consumers.md"
OPERATING: Final = "orbit/operations.md"
REPORT: Final = "../design/orbit.md"
OURS: Final = (MANUAL, SDK, OPERATING, REPORT, "orbit/tutorial.md", "orbit/workers.md", "orbit/customers.md")

# Requirement, page, and what the page must say, as patterns over its text on one line.
STATEMENTS: Final = (
    ("orbit:SRC-03", MANUAL, (r"neither success nor final failure", r"authoritative result may follow later")),
    ("orbit:SUB-16", MANUAL, (r"`cursor_sequence` is not an acknowledged position", r"has been scanned")),
    ("orbit:MAT-09", MANUAL, (r"bounds deliveries, not storage",)),
    ("orbit:MAT-10", MANUAL, (r"deleted only by", r"keeps using database space")),
    ("orbit:MAT-11", OPERATING, (r"deletes nothing until you set a policy", r"never skips results silently")),
    ("orbit:MIG-11", MANUAL, (r"beginning of the result journal, not of the system", r"are not backfilled")),
    ("orbit:MIG-11", OPERATING, (r"does not cover tasks that finished before the migration",)),
    ("orbit:MIG-05", OPERATING, (r"Stop the write nodes.*Apply the migration.*Start the new version",)),
    ("orbit:MIG-07", OPERATING, (r"Old and new writers must not run at the same time",)),
    ("orbit:LSE-15", MANUAL, (r"may look `LEASED` past its deadline", r"no sweeper", r"next claim")),
    ("orbit:LSE-16", MANUAL, (r"durably stored or processed the result", r"grants no right")),
    (
        "orbit:LSE-20",
        MANUAL,
        (r"at least once, never exactly once", r"cannot guarantee that your business logic runs exactly once"),
    ),
    ("orbit:LSE-21", MANUAL, (r"Do not discard an event", r"leads to another delivery")),
    (
        "orbit:LSE-37",
        MANUAL,
        (r"longer than 30 seconds causes a redelivery", r"store the event, acknowledge it, then process it"),
    ),
    ("orbit:GEN-04", REPORT, (r"result subscriptions only, not a complete task platform",)),
    (
        "orbit:GEN-03",
        REPORT,
        (r"storage and service", r"HTTP", r"WebSocket", r"SDK and consumer", r"force-kill"),
    ),
    ("orbit:JRN-12", REPORT, (r"promises no throughput", r"one shared machine")),
    ("orbit:AUT-09", OPERATING, (r"Subscriptions stay with the old credential", r"unless you rebind them")),
    ("orbit:MAT-08", MANUAL, (r'no single "largest acknowledged sequence"',)),
    ("orbit:SRC-03", SDK, (r"needs_review", r"neither|not (?:a )?success")),
    ("orbit:SDK-16", SDK, (r"at least once", r"exactly.once", r"(?i)inbox", r"LEASED", r"cursor", r"needs_review")),
    ("orbit:LSE-37", SDK, (r"(?i)long(?:er)? work|longer than",)),
    ("orbit:EXM-02", SDK, (r"one local transaction", r"only then does the consumer send the ACK")),
)


def _text(page: str) -> str:
    """A page on one line, without the marks of emphasis."""
    return " ".join((DOCS / page).read_text(encoding="utf-8").replace("**", "").split())


@pytest.mark.req("orbit:GEN-09")
@pytest.mark.parametrize(
    ("page", "patterns"),
    [
        pytest.param(page, patterns, id=f"{requirement}-{page}", marks=pytest.mark.req(requirement))
        for requirement, page, patterns in STATEMENTS
    ],
)
def test_a_manual_states_what_it_must(page: str, patterns: tuple[str, ...]) -> None:
    """The sentence is there, in the page where a reader looks for it."""
    text = _text(page)
    for pattern in patterns:
        assert re.search(pattern, text), f"{page} does not say {pattern!r}"


@pytest.mark.req("orbit:LSE-20", "orbit:GEN-04", "orbit:JRN-12")
@pytest.mark.parametrize("page", OURS)
def test_no_manual_promises_what_cannot_be_kept(page: str) -> None:
    """Exactly-once is only ever denied, no plan phase is cited, and no rate is published outside measurements."""
    text = _text(page)
    for match in re.finditer(r"exactly[ -]once", text, re.IGNORECASE):
        around = text[max(0, match.start() - 90) : match.end() + 40].lower()
        assert re.search(r"\bno\b|\bnot\b|never|nobody|nothing|cannot|inbox|applies each", around), f"{page}: {around}"
    assert not re.search(r"\bP[36]\b", text), page
    assert not re.search(r"\d[\d,.]*k? (?:results|deliveries|events)(?: per second|/s)", text), page


@pytest.mark.req("orbit:ERR-03")
def test_the_manual_names_every_code_of_http() -> None:
    """Each code with its status, so that a client can decide on it."""
    text = (DOCS / "orbit/endpoints.md").read_text(encoding="utf-8")
    for code, facts in CODES.items():
        assert facts.status is None or f"| `{code}` | {facts.status} |" in text


@pytest.mark.req("orbit:API-01", "orbit:API-02")
def test_the_manual_names_every_operation_of_http() -> None:
    """The table of the endpoint reference is that of the OpenAPI document, no more and no less."""
    text = (DOCS / "orbit/endpoints.md").read_text(encoding="utf-8")
    named = {
        (method, path.split("?")[0])
        for method, path in re.findall(r"^\| `(GET|POST) (/v1/[^`]+)` \|", text, re.MULTILINE)
    }
    offered = {(one.method, one.path) for one in OPERATIONS if one.path.startswith("/v1/")}
    assert named == offered
