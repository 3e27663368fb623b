"""`seapost dev` through a developer's mistakes."""

import signal
import sys
from pathlib import Path

from tests.kit.commands import Running, finished, seapost
from tests.kit.documents import ROOT, blocks_of
from tests.kit.eventually import eventually

APP = blocks_of(ROOT / "docs/tutorials/first-delivery.md")[0].text


def test_a_broken_application_recovers_with_each_edit(database, tmp_path):
    """A syntax error and a handler's exception are shown in full; the fix delivers the event once."""
    app, env = tmp_path / "app.py", {"DATABASE_URL": database.dsn}
    app.write_text("def broken(:\n")
    with Running("dev", "app.py", folder=tmp_path, env=env) as dev:
        dev.printed(lambda line: line.startswith("Waiting"))
        app.write_text(
            APP.replace("    transaction.execute", "    raise ValueError('no \\x1b tax'); transaction.execute")
        )
        dev.printed(lambda line: line.startswith("Ready"))
        assert finished(Path(sys.executable), ["app.py"], folder=tmp_path, env=env).code == 0
        dev.printed(lambda line: "billing: attempt 1 failed" in line)
        eventually(lambda: "ValueError: no \\x1b tax\n" in dev.stderr)
        app.write_text(APP)
        dev.printed(lambda line: "billing: delivered" in line)
        dev.signal(signal.SIGTERM)
        done = dev.finish()
    assert done.code == 0
    assert "SyntaxError" in done.stderr
    assert ", in bill\n" in done.stderr
    assert database.connect().execute("select * from invoices").fetchall() == [(17, 1990)]


def test_a_missing_file_starts_nothing(tmp_path):
    """The error names the file."""
    done = seapost("dev", "ap.py", folder=tmp_path)
    assert (done.code, done.stderr, list(tmp_path.iterdir())) == (3, "seapost: APP: there is no file ap.py.\n", [])
