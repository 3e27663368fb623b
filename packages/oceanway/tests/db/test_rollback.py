"""An upgrade of OceanWay's schemas can be undone until its obsolete objects are dropped."""

import pytest

from oceanway.installation.databases import drop_obsolete, install
from oceanway.installation.layout import Database
from oceanway.installation.release import active_event_types
from oceanway.runtime.composition import release, trees_of
from seapost.errors import SchemaNewer
from tests.kit.next_release import next_tree


@pytest.mark.scenario
def test_the_previous_release_installs_over_the_next(empty_database, tmp_path):
    """The next one has a migration and a further event type."""
    dsn, old = empty_database.dsn, trees_of(Database.BILLING)
    new = [next_tree(one, tmp_path / one.schema, f"create table {one.schema}.spare ();") for one in old]
    install(dsn, old, release())
    before = active_event_types(dsn)
    assert install(dsn, new, release(has_webhook=True), version="99").changed
    undone = install(dsn, old, release())
    assert (undone.is_newer, undone.changed) == (True, False)
    assert active_event_types(dsn) > before
    drop_obsolete(dsn, new)
    with pytest.raises(SchemaNewer):
        install(dsn, old, release())
