"""A pytest plugin for `--one-case SEED`, which keeps one case of each parametrized test."""

import random
from collections import defaultdict

import pytest


def pytest_addoption(parser):
    """Add the option."""
    parser.addoption("--one-case", metavar="SEED", help="run one case of each parametrized test, chosen by this seed")


def pytest_report_header(config):
    """Print the seed."""
    return [f"--one-case={seed}"] if (seed := config.getoption("--one-case")) else []


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """Make the same choice in every worker."""
    if seed := config.getoption("--one-case"):
        cases = defaultdict(list)
        for item in items:
            cases[item.nodeid.partition("[")[0]].append(item)
        chosen = {random.Random(seed + name).choice(group) for name, group in cases.items()}
        config.hook.pytest_deselected(items=[item for item in items if item not in chosen])
        items[:] = [item for item in items if item in chosen]
