"""`seapost dev` through a developer's mistakes."""

import shutil
import signal
import sys
from pathlib import Path

import httpx
import pytest

from seapost.runtime.http import listen
from tests.kit.commands import Running, finished, seapost
from tests.kit.console import fields
from tests.kit.database import open_directory
from tests.kit.documents import ROOT, blocks_of
from tests.kit.eventually import eventually

APP = blocks_of(ROOT / "docs/events/first-event.md")[0].text


@pytest.mark.scenario
def test_a_broken_application_recovers_with_each_edit(database, tmp_path):
    """A syntax error and a handler's exception are shown in full; the fix delivers the event once.

    The console avoids a taken port, and its login survives the reloads.
    """
    app, env = tmp_path / "app.py", {"DATABASE_URL": database.dsn}
    app.write_text("def broken(:\n")
    with (
        listen() as taken,
        Running("dev", "app.py", "--console-port", str(taken.getsockname()[1]), folder=tmp_path, env=env) as dev,
        httpx.Client(trust_env=False, timeout=60, headers={"connection": "close"}) as browser,
    ):
        link = dev.printed(lambda line: line.startswith("Console: ")).split()[1]
        assert browser.get(link).status_code == 303
        dev.printed(lambda line: line.startswith("Waiting"))
        app.write_text(
            APP.replace("    transaction.execute", "    raise ValueError('no \\x1b tax'); transaction.execute")
        )
        dev.printed(lambda line: line.startswith("Ready"))
        assert finished(Path(sys.executable), ["app.py"], folder=tmp_path, env=env).code == 0
        assert "(handler-ValueError)" in dev.printed(lambda line: "billing: attempt 1 failed" in line)
        eventually(lambda: "ValueError: no \\x1b tax\n" in dev.stderr)
        app.write_text(APP)
        dev.printed(lambda line: "billing: delivered" in line)
        assert "order.placed@1" in browser.get(httpx.URL(link).join("/routes")).text
        dev.signal(signal.SIGTERM)
        done = dev.finish()
    assert done.code == 0
    assert "SyntaxError" in done.stderr
    assert ", in bill\n" in done.stderr
    assert database.connect().execute("select * from invoices").fetchall() == [(17, 1990)]


@pytest.mark.scenario
def test_the_console_shows_error_messages_with_the_embedded_server():
    """Without a flag, because that database holds only the developer's own data."""
    folder = open_directory()
    failing = APP.replace("    transaction.execute", "    raise ValueError('no' + ' tax'); transaction.execute")
    (folder / "app.py").write_text(failing)
    with (
        Running("dev", "app.py", "--console-port", "0", "--no-reload", folder=folder) as dev,
        httpx.Client(trust_env=False, timeout=60, headers={"connection": "close"}) as browser,
    ):
        link = httpx.URL(dev.printed(lambda line: line.startswith("Console: ")).split()[1])
        browser.get(link)
        dev.printed(lambda line: line.startswith("Ready"))
        assert finished(Path(sys.executable), ["app.py"], folder=folder, env=None).code == 0
        eventually(lambda: "ValueError: no tax" in browser.get(link.join("/deliveries")).text, deadline_seconds=60)
        dev.signal(signal.SIGTERM)
        assert dev.finish().code == 0
    shutil.rmtree(folder)


@pytest.mark.scenario
@pytest.mark.parametrize("flags", [(), ("--no-allow-actions",)])
def test_the_console_allows_actions_by_default(database, tmp_path, flags):
    """Also on a configured database."""
    (tmp_path / "app.py").write_text(APP)
    arguments = "dev", "app.py", "--console-port", "0", "--no-reload", "--dsn", database.dsn, *flags
    with Running(*arguments, folder=tmp_path) as dev, httpx.Client(trust_env=False, timeout=60) as browser:
        link = httpx.URL(dev.printed(lambda line: line.startswith("Console: ")).split()[1])
        browser.get(link)
        dev.printed(lambda line: line.startswith("Ready"))
        form = fields(browser.get(link.join("/destinations/billing"))) | {"destination": "billing"}
        assert browser.post(link.join("/pause"), data=form).status_code == (403 if flags else 303)


def test_dev_runs_without_the_console_extra(database, tmp_path):
    """It says what to install and goes on to load the application."""
    (tmp_path / "app.py").write_text("raise KeyboardInterrupt(print('loaded'))")
    program = "import sys; sys.modules['jinja2'] = None; from seapost.cli.main import main; main()"
    arguments = ["-c", program, "dev", "app.py", "--no-reload", "--dsn", database.dsn]
    done = finished(Path(sys.executable), arguments, folder=tmp_path, env=None)
    assert "Console: not started. The console needs the `console` extra: install `seapost[console]`" in done.stdout
    assert done.stdout.endswith("loaded\n")


def test_a_missing_file_starts_nothing(tmp_path):
    """The error names the file."""
    done = seapost("dev", "ap.py", folder=tmp_path)
    assert (done.code, done.stderr, list(tmp_path.iterdir())) == (3, "seapost: APP: there is no file ap.py.\n", [])
