"""The recipes of the manual, as its pages have them."""

import re
from pathlib import Path

DOCS = Path(__file__).parents[4] / "docs"


def recipes():
    """The names that the sections on streams and tool loops define."""
    sections = re.search(r"### Streamed responses(.*?)\n## ", (DOCS / "oceanway/api.md").read_text(), re.DOTALL)[1]
    names = {}
    for block in re.findall(r"```python\n(.*?)```", sections, re.DOTALL):
        exec(block, names)  # noqa: S102
    return names


def agent_recipe():
    """The source of the task that meters an agent."""
    page = (DOCS / "oceanway/api.md").read_text()
    return re.search(r"## An agent in a task.*?```python\n(.*?)```", page, re.DOTALL)[1]


def metered_model():
    """The class of openai-agents' models that meter their requests."""
    page, names = (DOCS / "oceanway/api.md").read_text(), {}
    exec(re.search(r"### Agent frameworks.*?```python\n(.*?)```", page, re.DOTALL)[1], names)  # noqa: S102
    return names["MeteredModel"]


def tutorial(client, response):
    """The bill of the tutorial's `meter` block, if the model gives this response."""
    page = (DOCS / "tutorials/bill-llm-usage.md").read_text()
    names = {"client": client, "ask_model": lambda: response}
    exec(re.search(r"^with client\.meter.*?\n\n", page, re.DOTALL | re.MULTILINE)[0], names)  # noqa: S102
    return names["bill"]
