"""Every relative link of every page leads to a file, and to a heading there if it names one."""

import re
from collections import Counter
from functools import cache

import pytest

from tests.kit.tree import ROOT, relative, tracked_files

FENCE = re.compile(r"^ *```.*?^ *```$", re.MULTILINE | re.DOTALL)
LINK = re.compile(r"\]\(([^):#\s]*)(?:#([^)\s]+))?\)")


def _prose(page):
    return FENCE.sub("", page.read_text(encoding="utf-8"))


@cache
def _anchors(page):
    """As GitHub derives them from the headings. It numbers a repeated heading."""
    titles = re.findall(r"^#+ (.*)", _prose(page), re.MULTILINE)
    names = Counter(re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles)
    return {f"{name}-{place}" if place else name for name, count in names.items() for place in range(count)}


def _broken_links(page):
    for path, anchor in LINK.findall(_prose(page)):
        target = (page.parent / path).resolve() if path else page
        if not target.exists() or (anchor and anchor not in _anchors(target)):
            yield f"{path}#{anchor}".rstrip("#")


def _links_off_the_site(page, site):
    targets = [path for path, _ in LINK.findall(_prose(page))]
    return [path for path in targets if not (page.parent / path).resolve().is_relative_to(site)]


def test_no_link_is_broken():
    """MkDocs checks only the links within `docs/`, and not those from, to or within `design/`."""
    pages = [path for path in tracked_files() if path.suffix == ".md"]
    assert ROOT / "design/outbox.md" in pages
    assert [f"{relative(page)}: {link}" for page in pages for link in _broken_links(page)] == []


@pytest.mark.parametrize("link", ["gone.md", "other.md#gone", "#gone", "other.md#a-comment", "other.md#the-limit-2"])
def test_a_broken_link_is_found(tmp_path, link):
    """A comment in a block of code is no heading."""
    (tmp_path / "other.md").write_text("# The `limit`\n\n```sh\n# a comment\n```\n\n## The limit\n")
    page = tmp_path / "page.md"
    page.write_text(f"# Top\n[a](#top), [b](other.md#the-limit), [c](other.md#the-limit-1), [d]({link})\n")
    assert list(_broken_links(page)) == [link]


def test_the_index_of_the_design_lists_every_page():
    """The decisions have an index of their own."""
    for folder in (ROOT / "design", ROOT / "design/decisions"):
        linked = {path for path, _ in LINK.findall(_prose(folder / "README.md"))}
        assert {page.name for page in folder.glob("*.md")} - linked == {"README.md"}


def test_the_manual_links_to_no_file_outside_it():
    """The site has only `docs/`, so such a link would be dead there. State the rule on the page instead."""
    site = ROOT / "docs"
    pages = list(site.rglob("*.md"))
    assert site / "reference/settings.md" in pages, "generated pages count too"
    assert [f"{relative(page)}: {link}" for page in pages for link in _links_off_the_site(page, site)] == []


def test_a_link_off_the_site_is_found(tmp_path):
    """Links to the page itself, to another folder of the site and to the web pass."""
    page = tmp_path / "docs/tasks/page.md"
    page.parent.mkdir(parents=True)
    page.write_text("[a](#top) [b](../index.md) [c](https://example.com) [d](../../design/delivery.md#runs)")
    assert _links_off_the_site(page, tmp_path / "docs") == ["../../design/delivery.md"]
