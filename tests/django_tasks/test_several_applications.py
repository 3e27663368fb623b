"""A project has several applications as soon as it has both tasks and events."""

import pytest

from tests.django_tasks.test_admin_pages import INBOX

OTHERS = """
class Done(seapost.Event, type="job.done@1"):
    pass

application.route(Due, "remote")
later = seapost.Application("later")
later.route(Done, "remote")
"""


@pytest.mark.parametrize("is_remote", [False, True])
def test_migrate_warns_only_about_consumers_outside_the_project(site, is_remote):
    """The same command registers the routes for the project's own inboxes."""
    site.write(inbox=INBOX + OTHERS * is_remote)
    warnings = [line for line in site.manage("migrate").splitlines() if "routes.may_stall" in line]
    assert bool(warnings) == is_remote
    assert all("their routes to remote;" in line for line in warnings)
