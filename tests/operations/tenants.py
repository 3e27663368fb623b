"""The action that limits a tenant's running deliveries. All later actions then run under that limit."""

from hypothesis import strategies as st

from tests.operations.model import ROLES, SALES, Model, action

_SET = "select seapost.destination_set_tenant_concurrency_v1(%s, %s, 'model')"
_LAST = "select coalesce(max(attempt_id), 0) from seapost.delivery_attempt_start"
_LARGEST_CLAIM = """
select coalesce(max(size), 0) from (
    select count(*) as size from seapost.delivery_attempt_start as s join seapost.outbox_events as e using (event_id)
    where s.destination = %s and s.attempt_id > %s group by s.token, e.tenant_id) as claims"""


class Tenants(Model):
    """A limit must lose, repeat, reorder and strand nothing, which the other classes check."""

    @action(2, role=ROLES, limit=st.sampled_from([1, 1, 2, 0]), backlog=st.lists(SALES, min_size=3, max_size=6))
    def limit_tenants(self, role, limit, backlog):
        """Set, change or remove the limit while a backlog waits."""
        self.trade(["stop", *backlog])
        destination = self.destination(self.routed(role))
        [(last,)] = self.site.rows("producer", _LAST)
        self.site.rows("producer", _SET, destination, limit)
        assert self.status()[destination]["tenantConcurrency"] == (limit or None)
        self.trade(["deliver"])
        [(largest,)] = self.site.rows("producer", _LARGEST_CLAIM, destination, last)
        assert not limit or largest <= limit, f"over the limit: {largest} of one tenant at {destination}"
