"""Virtual environments outside the checkout, which hold only what the installed projects declare."""

import os
import re
import subprocess
import sys
from dataclasses import dataclass
from importlib.metadata import distributions
from pathlib import Path

from tests.kit.commands import Running, finished
from tests.kit.tree import PROJECTS, ROOT, project_table

FORMS = ("wheel", "sdist", "git") if os.environ.get("FULL") else ("wheel",)
"""`.ci/install` builds each wheel from its sdist, so the wheels test both."""


def requirement(name, form, *extras):
    """What follows `pip install` for the project with this import name: a file in `dist`, or the last commit."""
    project = project_table(name)["name"]
    if form == "git":
        url = f"git+{ROOT.as_uri()}" + f"#subdirectory={PROJECTS[name].relative_to(ROOT)}" * (name != "seapost")
    else:
        [file] = ROOT.glob(f"dist/{project.replace('-', '_')}-*.{'whl' if form == 'wheel' else 'tar.gz'}")
        url = file.as_uri()
    return f"{project}[{','.join(extras)}] @ {url}"


@dataclass
class Environment:
    """A new virtual environment, without pip, in this folder."""

    folder: Path

    def __post_init__(self):
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", self.folder], check=True)
        lock = (ROOT / "requirements/dev.txt").read_text(encoding="utf-8")
        (self.folder / "pins.txt").write_text("\n".join(re.findall(r"(?m)^([a-z].*) \\$", lock)), encoding="utf-8")

    def pip(self, *arguments):
        """Run pip on it. The metadata chooses the dependencies, and the lock their versions."""
        pins = dict.fromkeys(("PIP_CONSTRAINT", "PIP_BUILD_CONSTRAINT"), str(self.folder / "pins.txt"))
        command = [sys.executable, "-m", "pip", "--python", self.folder, "-qq", *arguments]
        subprocess.run(command, cwd=self.folder, env=os.environ | pins, check=True)

    def install(self, *requirements):
        """Install them in one command."""
        self.pip("install", "--no-compile", *requirements)

    @property
    def packages(self):
        """The names of the installed distributions."""
        return {one.name.lower() for one in distributions(path=[*map(str, self.folder.glob("lib/*/site-packages"))])}

    def run(self, program, *arguments, folder, code=0, **variables):
        """Run one of its programs, which must end with this exit code."""
        done = finished(self.folder / "bin" / program, arguments, folder=folder, env=variables)
        assert done.code == code, done.stdout + done.stderr
        return done

    def start(self, program, *arguments, folder, **variables):
        """Start one of its programs, for a `with` block."""
        return Running(*arguments, program=self.folder / "bin" / program, folder=folder, env=variables)
