"""A Django process finds the project's settings file from any directory."""

import pytest

from tests.e2e.test_django_app import MANAGE
from tests.kit.commands import forked

SHOW = "from seapost.django import project; print(project.settings().destinations['billing'])"


@pytest.mark.parametrize(
    ("settings", "file"),
    [
        ("", "seapost.toml"),
        ("import pathlib; BASE_DIR = pathlib.Path(__file__).parent / 'jobs'", "jobs/seapost.toml"),
        ("SEAPOST = {'CONFIG': 'jobs/own.toml'}", "jobs/own.toml"),
        ("", "elsewhere/seapost.toml"),
    ],
    ids=["settings module", "BASE_DIR", "relative CONFIG", "working directory first"],
)
def test_the_file_is_found(site, settings, file):
    """Each place goes before that of the settings module."""
    site.write(settings)
    (elsewhere := site.folder / "elsewhere").mkdir()
    (site.folder / "seapost.toml").write_text("")
    (site.folder / file).write_text("[destinations.billing]\nmax_attempts = 17")
    done = forked(["-c", MANAGE, "shell", f"--pythonpath={site.folder}", "-c", SHOW], folder=elsewhere, env=site.env)
    assert "max_attempts=17" in done.stdout, done.stderr
