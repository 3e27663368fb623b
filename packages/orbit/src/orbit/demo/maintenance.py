"""Credential rotation and journal cleanup during a demo run."""

from typing import Final

import psycopg

from orbit.access.administration import rotate_credential
from orbit.demo.platform import NAMESPACE, Platform, Role
from orbit.journal.retention import clean_journal
from orbit.model.limits import SEQUENCE_MAX
from orbit.store.database import Database
from orbit.store.operator import list_objects

_WITNESS: Final = """
create schema demo;
create table demo.deleted_result_events (like orbit.result_events);
create table demo.deleted_event_deliveries (like orbit.event_deliveries);
create function demo.copy_row() returns trigger language plpgsql security definer as $$
begin
    execute format('insert into demo.%I select ($1).*', 'deleted_' || tg_table_name) using old;
    return null;
end $$;
create trigger demo_copy after delete on orbit.result_events for each row execute function demo.copy_row();
create trigger demo_copy after delete on orbit.event_deliveries for each row execute function demo.copy_row();
create view demo.result_events as table orbit.result_events union all table demo.deleted_result_events;
create view demo.event_deliveries as table orbit.event_deliveries union all table demo.deleted_event_deliveries"""


def record_deletions(dsn: str) -> None:
    """Copy deleted rows to the schema `demo`, so that a result that cleanup removes too early counts as lost."""
    with psycopg.connect(dsn) as connection:
        connection.execute(_WITNESS)


async def rotate(platform: Platform, role: Role) -> str:
    """Rotate a subscriber's credential, rebind its subscription, and put the new token where it looks for one."""
    async with Database(platform.dsn, part="demo", size_max=1, role="orbit_operator") as database:
        (old,) = (
            one["credential_id"] for one in await list_objects(database, "credentials") if one["name"] == role.name
        )
        made = await rotate_credential(database, credential_id=old, rebind=True)
    platform.tokens[role.name] = str(made["token"])
    staged = platform.folder / "token.new"
    staged.write_text(platform.tokens[role.name], encoding="utf-8")
    staged.replace(platform.inbox_file(role).with_suffix(".token"))
    return f"subscription {role.name} rebound"


async def clean(platform: Platform) -> int:
    """Delete every result that no subscriber needs, and return their number."""
    async with Database(platform.dsn, part="demo", size_max=1, role="orbit_operator") as database:
        _, deleted = await clean_journal(database, NAMESPACE, before=SEQUENCE_MAX, acked_seconds=0)
    return deleted["results"]
