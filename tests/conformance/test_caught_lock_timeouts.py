"""PL/pgSQL that catches errors must not lose a write to the short lock timeout of a shared transaction."""

import pytest

from tests.conformance.inbox_rig import ids, rig_of

pytestmark = pytest.mark.req("DLV-14")

BUMP = "update public.counter set total = total + 1 where id = 1"
CATCHING = f"begin {BUMP}; exception when others then null; end"
TRIGGER = f"""
create table public.copied (n int);
create function public.bump() returns trigger language plpgsql as $$ begin {CATCHING}; return null; end $$;
create trigger bump after insert on public.copied for each row execute function public.bump()"""


@pytest.mark.parametrize("statement", ["copy", "do"])
async def test_a_lock_timeout_caught_in_the_server_loses_no_write(statement, database):
    """The row is locked during the first call only, so the write succeeds if that call is repeated."""
    holder = database.connect()

    async def write(handle):
        if statement == "copy":
            with handle.handed.cursor().copy("copy public.copied from stdin") as copy:
                copy.write_row((1,))
        else:
            await handle.sql(f"do $$ {CATCHING} $$")
        holder.rollback()

    async with rig_of("psycopg", database) as rig, rig.started(batch=True):
        if statement == "copy":
            rig.kernel.connection.execute(TRIGGER)
        rig.acts["write"] = write
        holder.execute(BUMP)
        claims = [rig.claim("write"), rig.claim()]
        assert await rig.deliver(claims, 300) == ["applied"] * 2
        assert rig.effects(claims) == ids(claims)
        assert rig.kernel.value("select sum(total) from public.counter") == 1


async def test_a_deferred_trigger_runs_without_the_short_lock_timeout(database):
    """Nothing could be repeated if it caught that timeout during COMMIT."""
    async with rig_of("psycopg", database) as rig, rig.started(batch=True):
        rig.kernel.connection.execute("""
            create table public.noted (timeout text);
            create function public.note() returns trigger language plpgsql as $$ begin
                update public.noted set timeout = current_setting('lock_timeout'); return null;
            exception when others then return null; end $$;
            create constraint trigger note after insert on public.noted initially deferred
                for each row execute function public.note()""")
        rig.acts["write"] = lambda handle: handle.sql("insert into public.noted values (null)")
        assert await rig.deliver([rig.claim("write"), rig.claim()], 300) == ["applied"] * 2
        assert rig.kernel.value("select timeout from public.noted") == "5s"
