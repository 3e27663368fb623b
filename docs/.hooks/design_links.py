"""Turns the manual's links to `design/` into the file's path, because the site does not contain those pages.

In the repository they remain links, and `tests/contract/test_links.py` checks their files and headings.
"""

import re
from typing import Final

LINK: Final = re.compile(r"\[(?P<text>[^\[\]]+)\]\((?:\.\./)+(?P<path>design/[^)\s]+)\)")


def on_page_markdown(markdown: str, **_: object) -> str:
    """Keep each link's text, and name its target after it."""
    return LINK.sub(r"\g<text> <small>(`\g<path>`)</small>", markdown)
