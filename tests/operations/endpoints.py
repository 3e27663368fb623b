"""The action that sends sales to customers' own webhook endpoints, one for each key."""

import json
from collections import defaultdict

from hypothesis import strategies as st

import seapost
from seapost.runtime import Worker, load_settings
from tests.kit.eventually import eventually
from tests.kit.webhooks import NEW, endpoint, status
from tests.operations import shop
from tests.operations.model import KEYS, Sale, action
from tests.operations.routes import APPLICATION, Routes

FAULTS = st.lists(st.sampled_from(["raise", "none", 410, 500]), max_size=4)
_OWED = "select from seapost.outbox_deliveries where destination = 'hooks' and status <> 'acknowledged'"
_QUICK = {"backoff_min_seconds": 0.01, "backoff_base_seconds": 0.01, "backoff_max_seconds": 0.01}


class Endpoints(Routes):
    """Each endpoint accepts its own events once and in order, whatever happened to the database before."""

    @action(1, keys=st.lists(KEYS, min_size=1, max_size=4), faults=FAULTS)
    def notify_customers(self, keys, faults):
        """Add the route, let the first attempts for key `a` meet `faults`, and remove the route once it has drained."""
        left, accepted, gone = list(faults), defaultdict(list), []

        def find(_transaction, _event, received):
            key = received.aggregate.id
            if key == "a" and left[:1] in (["raise"], ["none"]):
                return {"none": None}[left.pop(0)]
            return seapost.WebhookEndpoint(key, f"{url}/{key}", [NEW])

        async def answer(request):
            key = request.line.split()[1][1:]
            if key == "a" and left:
                if left[0] == 410:  # the lookup before `on_gone` must not meet the next fault
                    left[1:1] = [500]
                return status(left.pop(0))
            accepted[key].append(json.loads(request.body)["data"]["step"])
            return status(204)

        self.trade([Sale("a", "rollback")])  # with a projection, a sale may deploy, which would remove the new route
        self._build()
        lookup = seapost.EndpointLookup(find, on_gone=lambda _, one: gone.append(one.id))
        shop.deployed.route(self.event_class, seapost.Destination("hooks", webhook=lookup, ordered=True))
        self.site.succeed(f"routes apply {APPLICATION} --exclusive")
        expected = defaultdict(list)
        for key in ("a", *keys):
            self.trade([Sale(key, "rollback"), Sale(key)])
            expected[key].append(self.step)
        values = {
            "database": {"dsn": self.site.databases["producer"].dsn},
            "destinations": {"hooks": {"allow_networks": ["127.0.0.1"], **_QUICK}},
        }
        url, _ = self.processes.enter("endpoints", endpoint(answer))
        try:
            self.processes.enter("hooks", Worker(shop.deployed, settings=load_settings(values, environment={})))
            eventually(lambda: not self.site.rows("producer", _OWED))
        finally:
            self.processes.stop("hooks")
            self.processes.stop("endpoints")
        assert accepted == expected, f"misdelivered: {dict(accepted)}"
        assert gone == ["a"] * faults.count(410), f"gone: {gone}"
        self.deploy()
