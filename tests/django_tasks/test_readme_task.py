"""The README's task, with its settings and commands."""

import re

from tests.kit.tree import ROOT


def test_the_readmes_task_sends_its_mail(site):
    """The project's mail backend prints it."""
    page = (ROOT / "README.md").read_text()
    files = dict(re.findall(r"(?s)```python\n# (\S+)\n(.*?)```", page))
    site.write("INSTALLED_APPS = INSTALLED_APPS[1:]\n" + files["settings.py"], tasks=files["accounts/tasks.py"])
    site.manage("migrate")
    site.manage("shell", "-c", "from jobs.tasks import *\n" + re.search(r"`(welcome.enqueue.*?)`", page)[1])
    with site.worker() as worker:
        assert worker.printed(lambda line: line.startswith("To:")).strip() == "To: ada@example.com"
