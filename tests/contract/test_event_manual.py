"""The manual's parts Events and Advanced stay short, begin with examples, and are executed."""

import re

import pytest

from tests.kit.documents import DOCS, SHOP, blocks_of

EVENTS_WORDS_MAX = 7600
INTRODUCTION_WORDS_MAX = 60
FENCE = re.compile(r"^( *)```(\w*)\n.*?^\1```$", re.MULTILINE | re.DOTALL)
PAGES = sorted([*DOCS.glob("events/*.md"), *DOCS.glob("advanced/*.md")])


def test_the_part_on_events_is_short():
    """Code and markup count too. A rare rule belongs in the reference."""
    words = [len(page.read_text(encoding="utf-8").split()) for page in DOCS.glob("events/*.md")]
    assert 0 < sum(words) <= EVENTS_WORDS_MAX


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_a_page_begins_with_an_example(page):
    """After a few sentences at most."""
    introduction, fence, _ = page.read_text(encoding="utf-8").partition("```")
    assert fence
    assert len(introduction.split()) <= INTRODUCTION_WORDS_MAX


@pytest.mark.parametrize("page", [DOCS / "events/first-event.md", *SHOP], ids=lambda page: page.stem)
def test_every_example_of_the_first_pages_is_executed(page):
    """Only printed output has no marker."""
    languages = [language for _, language in FENCE.findall(page.read_text(encoding="utf-8")) if language != "text"]
    assert [block.language for block in blocks_of(page)] == languages != []


def test_a_reader_gets_the_blocks_of_one_tab(tmp_path):
    """And those outside any tab, also in a list after the tabs."""

    def block(name, indent=""):
        return "".join(f"{indent}{line}\n" for line in ("<!-- run -->", "```sh", name, "```")) + "\n"

    page = tmp_path / "page.md"
    tabs = "".join(f'=== "{name}"\n\n' + block(name, "    ") * 2 for name in ("Django", "Queue"))
    page.write_text(block("before") + tabs + "1. A step\n\n" + block("after", "    "))
    assert [one.text.strip() for one in blocks_of(page, "Queue")] == ["before", "Queue", "Queue", "after"]
    assert [one.tab for one in blocks_of(page)] == ["", "Django", "Django", "Queue", "Queue", ""]
