"""A Django project in a folder, with the example's models and an app named `jobs`."""

import re
import sys
from pathlib import Path

import django
import pytest

from tests.e2e.test_django_app import MANAGE
from tests.kit.commands import Running, forked


def _backported(text):
    return re.sub(r"(?<!\.)django\.tasks", "django_tasks", text).replace("InvalidTask", "InvalidTaskError")


class Site:
    """Runs management commands on one database."""

    def __init__(self, folder, database):
        self.folder, self.database = folder, database
        self.env = {"DJANGO_SHOP_DSN": database.dsn, "DJANGO_SETTINGS_MODULE": "site_settings"}
        (folder / "jobs").mkdir()

    def write(self, settings="", **modules):
        """Save the settings, and modules of `jobs`. Before Django 6, these import the backport."""
        base = "from examples.django_shop.settings import *\nINSTALLED_APPS += ['jobs']\n"
        (self.folder / "site_settings.py").write_text(base + settings)
        for name, text in {"__init__": "", **modules}.items():
            (self.folder / "jobs" / f"{name}.py").write_text(text if django.VERSION >= (6,) else _backported(text))

    def manage(self, *arguments, code=0):
        """Run a command and return its output."""
        done = forked(["-c", MANAGE, *arguments], folder=self.folder, env=self.env)
        assert done.code == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def worker(self, **env):
        """Start a worker."""
        options = {"folder": self.folder, "env": self.env | env, "program": Path(sys.executable)}
        return Running("-c", MANAGE, "seapost_worker", **options)


@pytest.fixture
def site(tmp_path, database):
    """The project, without settings yet."""
    return Site(tmp_path, database)
