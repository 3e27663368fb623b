"""Shorthand for tests of keys: `a2` is revision 2 of key `a`."""

import json

from seapost.dispatcher import request, runs
from seapost.inbox.scheduling import backlog
from seapost.streams import publisher
from tests.kit.builders import BILLING, envelope


def revisions(names):
    """Envelopes for names such as `"a1 a2 b1"`."""
    return [envelope(aggregate={"kind": "order", "id": name[0], "revision": int(name[1:])}) for name in names.split()]


def name_of(claim):
    """The short name of a claimed event."""
    return "{id}{revision}".format(**json.loads(claim.envelope)["aggregate"])


def take(kernel, expected, **options):
    """Claim everything that is due, which must be exactly `expected`; return the claims in name order."""
    claims = sorted(kernel.claim(**options), key=name_of)
    assert [name_of(claim) for claim in claims] == expected.split()
    return claims


def set_ordered(kernel, *, on=True):
    """Change the ordering of the usual destination; return whether it changed."""
    return kernel.value("select seapost.destination_set_ordered_v1(%s, %s, 'ada')", BILLING, on)


def blocked(kernel):
    """Key, revision, state, error code and queue length of each blocked key."""
    return kernel.rows(
        "select key, revision, state, error_code, waiting from seapost.ordering_blocked_keys_v1(%s, 10)", BILLING
    )


def use_long_runs(monkeypatch):
    """Make dispatchers claim and finish runs of up to 50 events, however slow the machine is."""
    monkeypatch.setattr(runs.RunLength, "limit", property(lambda _: 50, lambda *_: None), raising=False)
    for module in (request, publisher, backlog):
        monkeypatch.setattr(module, "RUN_SECONDS_MAX", 600)
