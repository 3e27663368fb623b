"""A pytest plugin that measures what each test costs, for `--trace-json`, if `--measure` is given.

CPU time includes the test's child processes and the database server. Shared fixtures are counted apart.
"""

import time
from contextlib import suppress

import psutil
import pytest


class Meter:
    """Measures the tests of one process."""

    def __init__(self):
        self.server = None
        self.totals = {}
        self.account = None
        self.last = self._read()

    def _read(self):
        roots, cpu = [psutil.Process()], 0
        with suppress(psutil.Error):
            if self.server and (process_id := self.server.process_id):  # a daemon, and so nobody's child
                roots.append(psutil.Process(process_id))
        for process in [one for root in roots for one in (root, *root.children(recursive=True))]:
            with suppress(psutil.Error):
                cpu += sum(process.cpu_times()[:4])  # its own time, and that of the children that have ended
        return {"cpu": cpu, "seconds": time.monotonic()}

    def _switch(self, account):
        """Charge the time since the last reading to the current account, and return that account."""
        now, previous = self._read(), self.account
        if previous:
            total = self.totals.setdefault(previous, dict.fromkeys(now, 0))
            for name in now:
                total[name] = round(total[name] + max(0, now[name] - self.last[name]), 2)
        self.last, self.account = now, account
        return previous

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_setup(self):
        """Start the test's account."""
        self._switch("test")
        return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        """Charge a module's fixtures to the file, and those of the session to nobody."""
        if fixturedef.scope == "function":
            return (yield)
        previous = self._switch("file" if fixturedef.scope in {"class", "module"} else None)
        try:
            value = yield
            if fixturedef.argname == "database_server":
                self.server = value.embedded
            return value
        finally:
            self._switch(previous)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item, call):
        """Send the totals with the test's last report."""
        if call.when == "teardown":
            self._switch(None)
            item.user_properties.append(("cost", self.totals))
            self.totals = {}
        return (yield)


def pytest_addoption(parser):
    """Add the option."""
    parser.addoption("--measure", action="store_true", help="add each test's CPU and elapsed time to --trace-json")


def pytest_configure(config):
    """Measure only on request, because each reading lists the machine's processes."""
    if config.getoption("--measure"):
        config.pluginmanager.register(Meter())
