"""Effects and handlers outlast several calls on two processes, while one process is killed."""

import tempfile
from collections import Counter
from pathlib import Path

from seapost.harness import find_nats_server
from tests.fault.matrix.fault import Fault
from tests.fault.matrix.stage import DISPATCHERS, LINE
from tests.kit.broker import Deployment, servers
from tests.kit.handlers import WAITING_ROOM
from tests.kit.serving import free_port

MAILS = 6
CONSUMERS = ("consumer-1", "consumer-2")
_CALLED = """
select count(*) from (
    select from public.call where event_id = any (%s::uuid[]) and called_at > %s group by event_id) as c"""
_ANSWERED = (
    "select count(distinct event_id) from public.answer where event_id = any (%s::uuid[]) and outcome = 'running'"
)
_OPEN = """
select count(*) from (
    select event_id from seapost.delivery_ready union all select event_id from seapost.delivery_lease) as d
where event_id = any (%s::uuid[])"""


class OutlastsInProcess(Fault):
    """An effect starts a second time only if the process that ran it was killed."""

    name = "outlasts-in-process"
    transport = "in process"

    def start(self):
        """The sessions are patient, and a call that waits for a function leaves lanes to the others."""
        stage = self.stage
        stage.over_http, stage.schedule = self.transport != "in process", [self.transport]
        stage.route = {"consumer_timeouts": {}, "destination_settings": LINE | {"lanes": 8}, **self.start_consumers()}
        for name in DISPATCHERS:
            stage.hire(name, lambda name=name: stage.deliverer(name))

    def start_consumers(self):
        """Hire them, and say how dispatchers reach them."""
        return {}

    def strike(self):
        """Every function waits for a lock that is held until all have been asked about again after the kill."""
        stage = self.stage
        stage.stop_feeding()  # this takes many seconds, in which the other events would only cost CPU
        stage.sink.rows("select pg_advisory_lock(%s)", WAITING_ROOM)
        slow = stage.load(0, 0, mailed=MAILS) + stage.load(1, 0, ["wait"])
        stage.await_true(lambda: stage.sink.value(_ANSWERED, slow) == len(slow), "functions that outlast a call")
        name = self.rng.choice(sorted(stage.staff))
        stage.plan(f"kill {name}")
        victim = stage.staff[name]
        victim.kill()
        stage.tend()

        def starts():
            lines = (line for one in stage.workers if one is not victim for line in one.reports)
            return Counter(line.removeprefix("mailing ") for line in lines if line.startswith("mailing "))

        stage.await_true(lambda: len(starts()) == MAILS, "every effect in a living process")
        since = stage.sink.value("select clock_timestamp()")
        stage.await_true(lambda: stage.sink.value(_CALLED, slow, since) == len(slow), "another call for each")
        stage.sink.rows("select pg_advisory_unlock(%s)", WAITING_ROOM)
        stage.await_true(lambda: stage.source.value(_OPEN, slow) == 0, "the end of their deliveries")
        assert set(starts().values()) == {1}, f"effects ran again: {starts()}"
        stage.feed()


class OutlastsHttp(OutlastsInProcess):
    """Two receivers take turns."""

    name = "outlasts-http"
    transport = "over HTTP"

    def start_consumers(self):
        """Each on a port of its own."""
        ports = [self.stage.port, free_port()]
        for name, port in zip(CONSUMERS, ports, strict=True):
            self.stage.hire(name, lambda name=name, port=port: self.stage.consumer(name, port=port))
        return {"url": " ".join(f"http://127.0.0.1:{port}" for port in ports)}


class OutlastsNats(OutlastsInProcess):
    """Two consumers pull from one stream."""

    name = "outlasts-nats"
    transport = "over NATS"

    @classmethod
    def gap(cls):
        """It needs the server."""
        return None if find_nats_server() else "nats-server is not installed"

    def start_consumers(self):
        """Behind a server of this round's own."""
        folder = Path(self.stage.held.enter_context(tempfile.TemporaryDirectory()))
        url = Deployment(folder, self.stage.held.enter_context(servers(folder)).url).url
        route = {"url": url, "keys": str(folder)}
        for name in CONSUMERS:
            self.stage.hire(name, lambda name=name: self.stage.consumer(name, **route))
        return route
