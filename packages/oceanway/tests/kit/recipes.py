"""The recipes of the manual, as its pages have them."""

import re
from pathlib import Path

DOCS = Path(__file__).parents[4] / "docs/oceanway"


def examples(page, start="", end=None):
    """The source of a page's Python blocks, optionally between two headings."""
    text = (DOCS / page).read_text(encoding="utf-8")
    section = text[text.index(start) : end and text.index(end)]
    return "\n".join(re.findall(r"```python\n(.*?)```", section, re.DOTALL))


def recipes():
    """The names that the sections on tool loops and streams define."""
    names = {}
    exec(examples("agents.md", end="## Agent frameworks"), names)  # noqa: S102
    return names


def agent_recipe():
    """The source of the task that meters an agent."""
    return examples("agents.md", "## An agent in a task")


def metered_model():
    """The class of openai-agents' models that meter their requests."""
    names = {}
    exec(examples("agents.md", "## Agent frameworks", "## An agent in a task"), names)  # noqa: S102
    return names["MeteredModel"]


def tutorial(client, response):
    """The bill of the tutorial's `meter` block, if the model gives this response."""
    names = {"client": client, "ask_model": lambda: response}
    block = re.search(r"^with client\.meter.*?\n\n", examples("tutorial.md"), re.DOTALL | re.MULTILINE)[0]
    exec(block, names)  # noqa: S102
    return names["bill"]
