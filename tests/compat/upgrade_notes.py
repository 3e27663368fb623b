"""Decides whether the changelog announces that something of the last release is gone."""

import re

from tests.compat.releases import LAST
from tests.kit.tree import ROOT

NOTES = re.compile(r"^### Upgrade notes\n(.*?)(?=^###? |\Z)", re.MULTILINE | re.DOTALL)
ADVICE = "Restore these, or name each in `code`, in one row of the changelog's upgrade notes:"


def upgrade_notes(changelog):
    """The code spans of each row, list item and paragraph in the upgrade notes since the last release."""
    newer, heading, _ = changelog.partition(f"\n## {LAST} ")
    assert heading, f"the changelog has no section for {LAST}"
    notes = re.split(r"\n(?=[-|\n])", "\n".join(NOTES.findall(newer)))
    return [" ".join(" ".join(re.findall(r"`([^`]+)`", note)).split()) for note in notes]


def unannounced(losses, changelog=None):
    """The losses for which no single note has every name that the loss has in backticks."""
    notes = upgrade_notes(changelog or (ROOT / "CHANGELOG.md").read_text(encoding="utf-8"))

    def is_announced(loss):
        names = [rf"(?<![\w-]){re.escape(name)}(?![\w-])" for name in re.findall(r"`([^`]+)`", loss)]
        return names and any(all(re.search(name, note) for name in names) for note in notes)

    return sorted(loss for loss in losses if not is_announced(loss))


def assert_announced(losses):
    """Fail with every loss that lacks an upgrade note."""
    left = unannounced(losses)
    assert not left, "\n".join([ADVICE, *left])
