"""Writes `rounded_bills.tar.xz`: an installation of release 0.1.0 whose bills were rounded to cents.

To rebuild it, copy this file and `tests/compat` as commit 1794f35f has them into an export of commit 50838a4, and run
this file there with `PYTHONPATH=src:.`.
"""

from pathlib import Path
from unittest import mock

from packages.oceanway.tests.kit.lives import Life
from tests.compat.installation import empty

BUNDLE = Path(__file__).resolve().with_suffix("")
TOKENS = {"zero": "0.2", "up": "100.3", "auth0|42": "100.2"}


def report(life, attempt, tokens):
    """Report usage, with the same provider record for the same quantity."""
    with mock.patch(f"{Life.__module__}.uuid4", return_value="record"):
        life.usage(attempt, tokens)


def write(site):
    """Settle each run at 0.02 for a token. The provider has not reported its costs yet."""
    site.run("oceanway init --server user=postgres")
    with site.pipeline() as pipeline:
        for name, tokens in TOKENS.items():
            life = Life(pipeline, name).admit()
            attempt = life.attempt()
            site.client[name] = [one.canonical().decode() for one in (attempt.manifest, attempt.binding)]
            life.finish(attempt)
            report(life, attempt, tokens)
            life.close()
        pipeline.settle()


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(BUNDLE.with_suffix(".tar.xz"))
