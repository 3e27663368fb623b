"""Failover to a synchronous standby that lacks the primary's last commits."""

from psycopg import conninfo

from tests.fault.matrix.fault import Fault
from tests.fault.matrix.stage import Home, Homes
from tests.kit.invariants import STARTS
from tests.kit.standby import cancelling_waits

HOMES = (
    Homes(Home.SHARED, Home.REPLICATED),
    Homes(Home.REPLICATED, Home.SHARED),
    Homes(Home.REPLICATED, Home.REPLICATED),
)
CANCELLED_MIN = 20

_LOCAL_RECORDS = """
create function public.commit_locally() returns trigger language plpgsql
    as $$ begin set local synchronous_commit = local; return null; end $$;
create trigger commit_locally after insert on public.call execute function public.commit_locally();
create trigger commit_locally after insert on public.answer execute function public.commit_locally()"""
"""If the test's own records waited for the standby, they would hide an inbox that does not."""
_FORGET_REPEATS = """
delete from public.call
where (attempt_id, attempt_number - 1) in (select * from unnest(%s::bigint[], %s::int[])) returning 1"""


class StandbyPromoted(Fault):
    """The standby stops, waits for it are cancelled, the primary crashes, and the standby is promoted.

    No process is restarted: each finds the new primary through its multi-host DSN.
    """

    name = "standby-promoted"

    @classmethod
    def homes(cls, rng):
        """The consumers' database fails over, or the producer's, or both."""
        return rng.choice(HOMES)

    def start(self):
        """The DSNs only list the hosts, so choosing the writable one is left to Seapost."""
        stage = self.stage
        stage.sink.connection.execute(_LOCAL_RECORDS)
        source, sink = ({side: _any_host(getattr(stage, side).database.dsn)} for side in ("source", "sink"))
        dispatcher = source if stage.over_http else source | sink
        stage.start_crew(consumer=sink, first=dispatcher, second=dispatcher)

    def strike(self):
        """Whatever commits while the standby is stopped is lost, so none of it may have been acknowledged."""
        stage = self.stage
        primary = stage.servers[stage.homes.index(Home.REPLICATED)]
        where = " and ".join(side for side, home in stage.homes._asdict().items() if home is Home.REPLICATED)
        primary.standby.stop(immediate=True)
        with cancelling_waits(primary.dsn()) as cancelled:
            stage.await_true(lambda: len(cancelled) >= CANCELLED_MIN, "commits that the standby lacks")
            stage.plan(f"cancel waits for the standby of {where} for {stage.linger(0.3, 1.0):.3f} s more")
        primary.stop(immediate=True)
        primary.standby.start()
        stage.plan(f"promote the standby after {stage.linger(0.0, 0.5):.3f} s read-only")
        primary.promote_standby()
        stage.servers = tuple(primary.standby if server is primary else server for server in stage.servers)
        stage.machine.skip()

    def mend(self):
        """The failover may have lost the record of the answer `running` that allowed an attempt's further calls."""
        super().mend()
        if self.stage.homes.sink is Home.REPLICATED:
            starts = self.stage.source.rows(f"select attempt_id, attempt_number from ({STARTS}) as s")  # noqa: S608
            self.stage.sink.rows(_FORGET_REPEATS, *map(list, zip(*starts, strict=True)))


def _any_host(dsn):
    parameters = conninfo.conninfo_to_dict(dsn)
    parameters.pop("target_session_attrs", None)
    return conninfo.make_conninfo("", **parameters)
