"""The rule of `migrate`, on the manual's table of changes."""

import pytest

from seapost.contracts.delivery_set import derive
from seapost.outbox.old_types import left_alone
from tests.kit.route_changes import CHANGES

pytestmark = pytest.mark.req("SET-40")


@pytest.mark.parametrize("change", CHANGES, ids=str)
def test_each_type_has_the_routes_of_the_last_release_that_declared_it(change):
    """In a deployment, its repetition, its rollback and the next attempt."""
    active, expected = derive("1", []), {}
    for release in (change.old, change.new, change.new, change.old, change.new):
        code = release.application().definition("1")
        left = left_alone(active, {one.key() for one in code.applicable_events})
        active = derive("1", [*code.members, *left.routes], events=left.events)
        expected |= {kind: {name for its, name in release.routes if its == kind} for kind in release.types}
        assert expected == {
            kind.event_type: {one.destination for one in active.mandatory_members(*kind.key())}
            for kind in active.applicable_events
        }
