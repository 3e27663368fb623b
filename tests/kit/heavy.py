"""A pytest plugin that names the heavy tests of a suite which have neither the mark `slow` nor `scenario`.

A test's CPU time includes its child processes and the shared database server, but no fixture that other tests share.
It needs Linux. The plugin only reports, because CPU time depends on the machine.
"""

import os

import pytest

from benchmarks.meters import tree_cpu_seconds

CPU_SECONDS_MAX = 2.0
PROPERTY = "cpu_seconds"


class Meter:
    """Measures each test of this process."""

    def __init__(self) -> None:
        self.server = None
        self.shared_seconds = 0.0
        self.started = 0.0

    def read(self):
        """All CPU time so far, except that of shared fixtures."""
        daemon = self.server and self.server.process_id  # `pg_ctl` detaches it from this process
        return tree_cpu_seconds(os.getpid()) + (tree_cpu_seconds(daemon) if daemon else 0) - self.shared_seconds

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        """Leave out a shared fixture, which would count against whichever test happens to come first."""
        if fixturedef.scope == "function":
            return (yield)
        before = self.read()
        value = yield
        if fixturedef.argname == "database_server":
            self.server = value.embedded
        self.shared_seconds += self.read() - before
        return value

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_setup(self):
        """Start the measurement."""
        self.started = self.read()
        return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item):
        """Attach the time to the test's last report, which carries it across processes."""
        try:
            return (yield)
        finally:
            item.user_properties.append((PROPERTY, round(self.read() - self.started, 2)))


def pytest_configure(config):
    """Measure whole suites only."""
    if config.getoption("--suite") in {"fast", "slow"}:
        config.pluginmanager.register(Meter())


def pytest_terminal_summary(terminalreporter):
    """List the heavy tests, the heaviest first."""
    heavy = {
        report.nodeid: seconds
        for report in terminalreporter.getreports("")
        if (seconds := dict(report.user_properties).get(PROPERTY, 0)) > CPU_SECONDS_MAX
        and not {"slow", "scenario"} & report.keywords.keys()
    }
    for case in sorted(heavy, key=heavy.get, reverse=True):
        terminalreporter.write_line(f"heavy: {heavy[case]:.1f} s of CPU, and no mark: {case}")
