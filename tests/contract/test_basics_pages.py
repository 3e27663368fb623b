"""The Basics stay short, plain and executed."""

import re

import pytest

from tests.kit.documents import BASICS, ROOT, blocks_of

WORDS_MAX = 800
TERMS = {"event", "application", "inbox", "handler", "effect", "receipt", "worker", "quarantine"}
EVERYDAY = {"attempt", "group", "run", "task"}  # in the glossary too, but the pages use them in their ordinary sense
FENCE = re.compile(r"^```(\w*)\n.*?^```$", re.MULTILINE | re.DOTALL)

each_page = pytest.mark.parametrize("page", BASICS, ids=lambda page: page.stem)


def other_terms(text):
    """The terms of the glossary that the prose uses, beyond those of the Basics. Code may name anything."""
    glossary = (ROOT / "docs/reference/glossary.md").read_text(encoding="utf-8").partition("\n## Orbit")[0]
    cells = re.findall(r"^\| ([a-z][a-z, ]*) \|", glossary, re.MULTILINE)
    terms = {term for cell in cells for term in cell.split(", ")} | {"redelivery", "tenant", "generation", "backlog"}
    prose = " ".join(re.sub(r"`[^`]*`|\]\([^)]*\)|<!--.*?-->", " ", FENCE.sub("", text)).lower().split())
    stems = {term: re.sub(r"[ey]$", "", term) for term in terms - TERMS - EVERYDAY}
    return {term for term, stem in stems.items() if re.search(rf"\b{stem}(e|y|s|es|ies|ed|ing)?\b", prose)}


@each_page
def test_a_page_has_at_most_800_words(page):
    """Code and markup count too."""
    assert len(page.read_text(encoding="utf-8").split()) <= WORDS_MAX


@each_page
def test_a_page_uses_only_the_eight_terms(page):
    """A beginner needs no glossary."""
    assert other_terms(page.read_text(encoding="utf-8")) == set()


def test_another_term_is_detected():
    """Inflected or in a link's text, but not in code or a link's target."""
    text = "Leases [are routed](stream.md) to an inbox's `destination`.\n```sh\ndispatcher\n```\nThe delivery\nset."
    assert other_terms(text) == {"lease", "route", "delivery", "delivery set"}


@each_page
def test_every_example_is_executed(page):
    """Only printed output has no marker."""
    languages = [language for language in FENCE.findall(page.read_text(encoding="utf-8")) if language != "text"]
    assert [block.language for block in blocks_of(page)] == languages != []


def test_the_navigation_has_the_basics_in_order():
    """They follow the home page, and the folder has no other page."""
    listed = re.findall(r"[\w/-]+\.md", (ROOT / "mkdocs.yml").read_text(encoding="utf-8").partition("\nnav:")[2])
    assert [ROOT / "docs" / name for name in listed[1:7]] == list(BASICS)
    assert set((ROOT / "docs/basics").glob("*.md")) == set(BASICS)
