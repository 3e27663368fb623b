"""Runs the code blocks of a page. The HTML comment before a block says what to do with it.

| Comment | The block |
|---|---|
| `<!-- run -->` | python, sql or sh: is run, in the order of the page, python blocks in one namespace |
| `<!-- run async -->` | python with `await` at the top |
| `<!-- run until: TEXT -->` | sh: is repeated until its output holds the text |
| `<!-- run in background -->` | sh: is started and ended with the page |
| `<!-- run in background until: TEXT -->` | the same, and the page continues once it prints the text |
| `<!-- run, and the background prints: TEXT -->` | sh: is run, then the last background command must print it |
| `<!-- file: NAME -->` | is saved under the name, in the page's own folder |

A block may stand in a tab, such as `=== "Django"`. Comments are invisible in the rendered page.
`tests/contract/test_documented_usage.py` checks unmarked blocks.
"""

import ast
import asyncio
import inspect
import os
import re
import shlex
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from types import TracebackType
from typing import Any, Final, LiteralString, Self, cast

import psycopg

from tests.kit.commands import forked
from tests.kit.drivers.urls import url_of
from tests.kit.eventually import eventually
from tests.kit.forked import command
from tests.kit.serving import free_port

ROOT: Final = Path(__file__).resolve().parents[2]
BIN: Final = Path(sys.executable).parent
DOCS: Final = ROOT / "docs"
SHOP: Final = tuple(DOCS / "events" / f"{name}.md" for name in ("append", "handle", "testing", "routes"))
"""These pages build one project, in this order."""
PORTS_IN_TEXT: Final = ("8700", "8701", "9100")
COMMAND_SECONDS_MAX: Final = 90
STOP_SECONDS_MAX: Final = 45
REPEAT_SECONDS_MAX: Final = 90.0

_PORT: Final = re.compile(rf"\b(?:{'|'.join(PORTS_IN_TEXT)})\b")
_PLAIN_COMMAND: Final = re.compile(r"""(?:seapost|orbit|oceanway) (?!demo|dev)[\w .,:=@/"'-]+(?: #.*)?""")
_TAB: Final = re.compile(r'^=== "(.+)"\n(?:(?: .*)?\n)*\Z', re.MULTILINE)
_BLOCK: Final = re.compile(
    r"^(?P<indent> *)<!-- (?P<order>(?:run|file)[^>]*?) -->\n+"
    r"(?P=indent)```(?P<language>\w+)[^\n]*\n(?P<text>.*?)^(?P=indent)```$",
    re.MULTILINE | re.DOTALL,
)


@dataclass(frozen=True, slots=True)
class Block:
    """One block that is run or saved."""

    line: int
    order: str
    language: str
    text: str
    section: str
    tab: str


def blocks_of(page: Path, tab: str | None = None) -> list[Block]:
    """The blocks of a page that have such a comment, from top to bottom. With `tab`, without those of other tabs."""
    content = page.read_text(encoding="utf-8")
    found: list[Block] = []
    for match in _BLOCK.finditer(content):
        indent = len(match["indent"])
        text = "".join(line[indent:] for line in match["text"].splitlines(keepends=True))
        above = content[: match.start()]
        section = above.rpartition("\n## ")[2].partition("\n")[0]
        title = within[1] if indent and (within := _TAB.search(above)) else ""
        found.append(Block(above.count("\n") + 1, match["order"], match["language"], text, section, title))
    return [block for block in found if tab is None or block.tab in {"", tab}]


def pages_with_code() -> Iterator[Path]:
    """Every page of the manual that has something to run."""
    for page in sorted(DOCS.rglob("*.md")):
        if blocks_of(page):
            yield page


@dataclass
class PageRun:
    """Runs the blocks of one page: python and SQL here, commands as processes in a folder of their own.

    Args:
        folder: where files are saved and commands run.
        dsn: the database that python blocks find as `DSN`, commands in the variable of that name, both as a URL,
            and that SQL blocks run in; None where a page brings its own.
        variables: further environment variables of the commands.
        tab: the tab that the reader has chosen; None for all.
    """

    page: Path
    folder: Path
    dsn: str | None = None
    variables: dict[str, str] = field(default_factory=dict[str, str])
    names: dict[str, Any] = field(default_factory=dict[str, Any])
    tab: str | None = None
    _background: ExitStack = field(default_factory=ExitStack)
    _latest: _Process | None = None
    _ports: dict[str, str] = field(default_factory=lambda: {port: str(free_port()) for port in PORTS_IN_TEXT})

    def __enter__(self) -> Self:
        self.names["DSN"] = None if self.dsn is None else url_of(self.dsn)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._background.__exit__(kind, error, trace)

    def run(self, section: str | None = None) -> None:
        """Run every block, or those under one second-level heading; a failure names page and line."""
        blocks = [block for block in blocks_of(self.page, self.tab) if section in {None, block.section}]
        assert blocks, f"no block is run under {section or self.page}"
        for block in blocks:
            try:
                self._run(block)
            except Exception as error:
                error.add_note(f"{os.path.relpath(self.page, ROOT)}, line {block.line}")
                raise

    def save(self) -> None:
        """Save the page's files, and run nothing."""
        for block in blocks_of(self.page, self.tab):
            if block.order.startswith("file: "):
                self._run(block)

    def command(self, text: str) -> None:
        """Run a command of the test's own in the page's folder and environment."""
        self._command(text, "")

    def _run(self, block: Block) -> None:
        text = self._with_free_ports(block.text)
        verb, _, rest = block.order.partition(" ")
        match verb.rstrip(":,"), block.language:
            case "file", _:
                (self.folder / rest).parent.mkdir(parents=True, exist_ok=True)
                (self.folder / rest).write_text(text, encoding="utf-8")
            case "run", "python":
                self._python(block, text)
            case "run", "sql":
                assert self.dsn is not None, "this page has no database"
                with psycopg.connect(self.dsn, autocommit=True) as connection:
                    connection.execute(cast("LiteralString", text))
            case "run", "sh":
                self._command(text, rest)
            case _:
                raise AssertionError(f"cannot {block.order} a block of {block.language}")

    def _with_free_ports(self, text: str) -> str:
        return _PORT.sub(lambda match: self._ports[match[0]], text)

    def _python(self, block: Block, text: str) -> None:
        flags = ast.PyCF_ALLOW_TOP_LEVEL_AWAIT if block.order == "run async" else 0
        code = compile("\n" * block.line + text, str(self.page), "exec", flags=flags, dont_inherit=True)
        result = eval(code, self.names)  # noqa: S307 - code of our own pages
        if inspect.iscoroutine(result):
            asyncio.run(result)

    def _command(self, text: str, how: str) -> None:
        settings = self.folder / "seapost.toml"
        if settings.exists():  # `seapost init` wrote the port that the page speaks of
            settings.write_text(self._with_free_ports(settings.read_text(encoding="utf-8")), encoding="utf-8")
        if how.startswith("in background"):
            self._latest = self._background.enter_context(_Process(self._start(text)))
            self._latest.wait_for(how.partition("until: ")[2])
            return
        wanted = how.removeprefix("until: ") if how.startswith("until: ") else None
        if wanted is None:
            code, output = self._finish(text)
            assert code == 0, f"{text.strip()} ended with code {code}:\n{output}"
            if "prints: " in how:
                self._latest.wait_for(how.partition("prints: ")[2])
            return
        seen: list[str] = [""]

        def appears() -> bool:
            seen[0] = self._finish(text)[1]
            return wanted in seen[0]

        try:
            eventually(appears, what=f"{wanted!r} in the output", deadline_seconds=REPEAT_SECONDS_MAX)
        except AssertionError as error:
            error.add_note(f"last output of {text.strip()}:\n{seen[0]}")
            raise

    def _finish(self, text: str) -> tuple[int, str]:
        lines = text.replace("\\\n", "").strip().splitlines()
        if "PATH" not in self.variables and all(map(_PLAIN_COMMAND.fullmatch, lines)):  # needs no shell, so fork it
            output = ""
            for line in lines:
                done = forked(command(*shlex.split(line, comments=True)), folder=self.folder, env=self.variables)
                output += done.stdout + done.stderr
                if done.code:
                    return done.code, output
            return 0, output
        with self._start(text) as process:
            output, _ = process.communicate(timeout=COMMAND_SECONDS_MAX)
            return process.returncode, output

    def _start(self, text: str) -> subprocess.Popen[str]:
        environment = {
            name: value for name, value in os.environ.items() if not name.startswith(("SEAPOST_", "PG", "DATABASE_URL"))
        } | {
            "PATH": f"{BIN}{os.pathsep}{os.environ['PATH']}",
            **({} if self.dsn is None else {"DSN": url_of(self.dsn)}),
            **self.variables,
        }
        return subprocess.Popen(
            ["bash", "-euo", "pipefail", "-c", text],
            cwd=self.folder,
            env=environment,
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )


class _Process:
    """A background command, stopped with SIGTERM."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process
        self._lines: list[str] = []
        self._reader = threading.Thread(target=self._lines.extend, args=(process.stdout,), daemon=True)
        self._reader.start()

    def wait_for(self, text: str) -> None:
        """Wait until the command has printed the text."""

        def printed() -> bool:
            assert self._process.poll() is None, f"{self._process.args!r} ended early"
            return text in "".join(self._lines)

        eventually(printed, what=f"{text!r} in the output", deadline_seconds=REPEAT_SECONDS_MAX)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        ended_early = self._process.poll() is not None
        if not ended_early:
            os.killpg(self._process.pid, signal.SIGTERM)
        self._reader.join(STOP_SECONDS_MAX)
        if self._reader.is_alive():
            os.killpg(self._process.pid, signal.SIGKILL)
            ended_early = True
        with self._process:
            self._reader.join()
        output = "".join(self._lines)
        if error is not None:
            error.add_note(f"output of {self._process.args!r}:\n{output}")
        else:
            assert not ended_early, f"{self._process.args!r} did not run to the end of the page:\n{output}"
