"""Decides whether the upgrade page announces that something of the last release is gone."""

import re

from tests.compat.releases import LAST
from tests.kit.tree import ROOT

PAGE = ROOT / "docs" / "operations" / "upgrading.md"
ADVICE = "Restore these, or name each in `code`, in one row of the new release's steps in docs/operations/upgrading.md:"


def split_steps(page):
    """The text above the releases' sections, and the steps of the releases since the last one."""
    newer, heading, _ = page.partition(f"\n## To {LAST}\n")
    assert heading, f"the upgrade page has no section for {LAST}"
    general, _, steps = newer.partition("\n## To ")
    return general, steps


def upgrade_notes(page):
    """The code spans of each row, list item and paragraph in the steps since the last release."""
    notes = re.split(r"\n(?=[-|\n])", split_steps(page)[1])
    return [" ".join(" ".join(re.findall(r"`([^`]+)`", note)).split()) for note in notes]


def unannounced(losses, page=None):
    """The losses for which no single note has every name that the loss has in backticks."""
    notes = upgrade_notes(page or PAGE.read_text(encoding="utf-8"))

    def is_announced(loss):
        names = [rf"(?<![\w-]){re.escape(name)}(?![\w-])" for name in re.findall(r"`([^`]+)`", loss)]
        return names and any(all(re.search(name, note) for name in names) for note in notes)

    return sorted(loss for loss in losses if not is_announced(loss))


def assert_announced(losses):
    """Fail with every loss that lacks an upgrade note."""
    left = unannounced(losses)
    assert not left, "\n".join([ADVICE, *left])


def present_text(page):
    """A page's text, less the parts of the changelog and the upgrade page that may name what is gone."""
    text = page.read_text(encoding="utf-8")
    if page.name == "CHANGELOG.md":
        return re.sub(r"^- \*\*Removed:\*\*.*(\n  .*)*", "", text.partition(f"\n## {LAST} ")[0], flags=re.MULTILINE)
    if page == PAGE:
        general, steps = split_steps(text)
        advice = re.findall(r"([^|\n]*)\|$", steps, re.MULTILINE)  # the column "What to do"
        return "\n".join([general, *advice])
    return text
