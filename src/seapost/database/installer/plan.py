"""The migration plan: the steps that upgrade a database to this release, printable before they run."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from psycopg import sql

from seapost.database.installer._releases import Served
from seapost.database.installer.migrations import Migration, MigrationPhase
from seapost.database.installer.objects import ObjectChanges, ObjectKey, ObjectKind, SqlObject, changes
from seapost.database.installer.obsolete import OBSOLETE_COMMENT, Installed, created_by_installer, droppable
from seapost.database.installer.ownership import RoleMode, SchemaOwnership, without_roles
from seapost.database.installer.state import SchemaState, bootstrap_checksum, bootstrap_text
from seapost.database.installer.statements import Statement, analyse
from seapost.database.installer.tree import SchemaBundle
from seapost.model.errors import MigrationChanged, MigrationDirty, SchemaNewer

HEADLINE_MAX: Final = 90


class GuardLevel(StrEnum):
    """How many integrity checks the database runs on each write. Stored in the database."""

    LEAN = "lean"
    STRICT = "strict"


class OnDirty(StrEnum):
    """How to handle a partially applied non-transactional migration."""

    REFUSE = "refuse"
    AGAIN = "again"
    DONE = "done"


@dataclass(frozen=True, slots=True)
class PlanStep:
    """One step of the plan: its title, its SQL, and its statements with their locks."""

    title: str
    text: str
    statements: tuple[Statement, ...]


@dataclass(frozen=True, slots=True)
class Plan:
    """Everything one run does, in order.

    Attributes:
        roles, bootstrap: whether the roles file and the installer's own tables are applied.
        first_functions: missing functions that migrations may call; created before them.
        before, after: migrations before and after the objects; a fresh database takes all of them before.
        marked_done: dirty migrations that are only recorded as finished.
        guards: the guard level to set, None to leave it.
        post_pending: labels of the post migrations and obsolete objects that this run leaves for later.
        ownership: the role mode, the owner and repairs; None means the tree's owner role and no repairs.
        obsolete: the objects of deleted files, which this run marks.
        dropped: the obsolete objects that it drops last; None without `post`.
        served: the releases that the schema serves afterwards.
        records_served: whether that differs from the database's record.
        is_newer: a newer release has migrated the schema, so this run leaves it alone.
    """

    bundle: SchemaBundle
    number: int
    roles: bool
    bootstrap: bool
    first_functions: tuple[SqlObject, ...]
    before: tuple[Migration, ...]
    objects: ObjectChanges
    after: tuple[Migration, ...]
    marked_done: tuple[Migration, ...]
    guards: GuardLevel | None
    post_pending: tuple[str, ...]
    ownership: SchemaOwnership | None = None
    obsolete: tuple[Installed, ...] = ()
    dropped: tuple[Installed, ...] | None = None
    served: Served | None = None
    records_served: bool = False
    is_newer: bool = False

    def with_superseded(self, overloads: Sequence[Installed]) -> Plan:
        """Add the old overloads of functions whose arguments changed. Only running their files reveals them."""
        if self.dropped is not None:
            return replace(self, dropped=(*self.dropped, *overloads))
        return replace(self, post_pending=(*self.post_pending, *(one.label for one in overloads)))

    @property
    def owner(self) -> str:
        """The role that owns the schema afterwards."""
        return self.ownership.owner if self.ownership else self.bundle.tree.owner

    @property
    def is_single_role(self) -> bool:
        """Whether the schema is in single-role mode afterwards."""
        return self.ownership is not None and self.ownership.mode is RoleMode.SINGLE

    @property
    def allows_rollback(self) -> bool:
        """Whether the schema serves more than one release afterwards."""
        return self.served is not None and self.served.oldest.precedes(self.served.newest)

    @property
    def repairs(self) -> tuple[str, ...]:
        """The statements that transfer the schema's objects to `owner`."""
        return self.ownership.repairs if self.ownership else ()

    @property
    def is_empty(self) -> bool:
        """Whether the schema is up to date, ignoring post-deployment migrations that were not requested."""
        return not (
            self.roles
            or self.bootstrap
            or self.before
            or self.after
            or self.marked_done
            or self.guards
            or self.obsolete
            or self.dropped
            or self.records_served
            or not self.objects.is_empty
        )

    def steps(self) -> Iterator[PlanStep]:
        """The steps in order. Locks on tables that the plan itself creates are omitted."""
        tree = self.bundle.tree
        created: set[str] = set()
        yield from self._preparation(created)
        for migration in self.marked_done:
            yield PlanStep(f"migration {migration.label}: recorded as finished, not run", "", ())
        yield from (_step(one.label, one.text, created) for one in self.first_functions)
        for migration in self.before:
            yield _migration_step(migration, created)
        for one in self.objects.functions:
            if one not in self.first_functions:
                yield _step(one.label, one.text, created)
        for name in self.objects.dropped_views:
            yield _step(
                f"view {name}: replaced; dropped only if columns changed", f"drop view {tree.schema}.{name};\n", created
            )
        yield from (_step(one.label, one.text, created) for one in self.objects.created_views)
        yield from (_step(one.label, one.text, created) for one in self.objects.privileges)
        for one in self.obsolete:
            text = f"comment on {one.sql_name(tree.schema)} is '{OBSOLETE_COMMENT}';\n"
            yield _step(f"{one.label}: marked obsolete", text, created)
        if self.guards is not None:
            yield PlanStep(
                f"guards {self.guards}",
                f"select {tree.schema}.guards_set_v1('{self.guards}');\n",
                (Statement("select guards_set_v1", "decided inside the function"),),
            )
        for migration in self.after:
            yield _migration_step(migration, created)
        for one in self.dropped or ():
            yield _step(f"{one.label}: dropped", f"drop {one.sql_name(tree.schema)};\n", created)

    def _preparation(self, created: set[str]) -> Iterator[PlanStep]:
        tree = self.bundle.tree
        if self.roles:
            yield _step("roles (once for the whole server)", self.bundle.roles.text, created)
        if self.repairs:
            yield _step(f"ownership by {self.owner}", "".join(f"{one};\n" for one in self.repairs), created)
        if self.bootstrap:
            owner = sql.Identifier(self.owner).as_string() if self.is_single_role else self.owner
            create = f"create schema if not exists {tree.schema} authorization {owner};\n"
            yield _step("schema", create + bootstrap_text(tree, single_role=self.is_single_role), created)

    def to_text(self) -> str:
        """Return the plan as a psql script, with each step's locks in comments."""
        if self.is_empty:
            return "-- nothing to do\n"
        parts: list[str] = []
        for step in self.steps():
            parts.append(f"-- {step.title}\n")
            parts.extend(f"--   lock: {one.lock}: {_headline(one.text)}\n" for one in step.statements)
            parts.append(step.text.strip() + "\n\n" if step.text else "\n")
        parts.extend(f"-- left for `seapost migrate --post`: {label}\n" for label in self.post_pending)
        if self.served and self.records_served:
            parts.append(f"-- the oldest release that can start afterwards is {self.served.oldest}\n")
        return "".join(parts)


def make_plan(
    bundle: SchemaBundle,
    state: SchemaState,
    *,
    post: bool,
    guards: GuardLevel | None,
    on_dirty: OnDirty,
    ownership: SchemaOwnership | None = None,
) -> Plan:
    """Compare a release with a database.

    Raises:
        SchemaNewer: a newer release migrated the database, and it no longer serves this one.
        MigrationChanged: the database's migration history differs from this release's.
        MigrationDirty: a migration was interrupted and is not safe to repeat.
    """
    refuse_newer(bundle, state)
    refuse_changed(bundle, state)
    refuse_gap(bundle, state)
    if state.serves_as_newer(bundle):
        return _leave_newer(bundle, state, guards, ownership)
    if state.is_fresh and not state.recorded and ObjectKey(ObjectKind.VIEW, "schema_versions") in state.existing:
        raise MigrationChanged(without_rows(bundle))
    if ownership and ownership.mode is RoleMode.SINGLE:
        bundle = without_roles(bundle)
    if ownership and ownership.needs_repair:  # run every file that grants or revokes again
        kept = {key: checksum for key, checksum in state.recorded.items() if key.kind is not ObjectKind.PRIVILEGE}
        state = replace(state, roles=None, bootstrap=None, recorded=kept)
    dirty = _dirty(bundle, state, on_dirty)
    done = dirty if on_dirty is OnDirty.DONE else ()
    pending = [
        one for one in bundle.migrations if one not in done and (one.key not in state.migrations or one in dirty)
    ]
    wanted = [one for one in pending if one.phase is MigrationPhase.PRE or post or state.is_fresh]
    before = tuple(one for one in wanted if one.phase is MigrationPhase.PRE or state.is_fresh)
    objects = changes(bundle.objects, recorded=state.recorded, existing=state.existing, schema=bundle.tree.schema)
    obsolete = tuple(created_by_installer(state.installed, state.recorded.keys() - bundle.object_keys))
    to_drop = (*droppable(state.installed, bundle.object_keys), *obsolete)
    served = _served_after(bundle, None if post else state.served, (*done, *wanted))
    recorded = state.served and (state.served.oldest, state.served.newest.version)
    return Plan(
        bundle=bundle,
        number=state.number,
        roles=bool(bundle.roles.text) and (bool(state.missing_roles) or state.roles != bundle.roles.checksum),
        bootstrap=state.bootstrap != bootstrap_checksum(bundle.tree),
        first_functions=tuple(one for one in objects.functions if one.comes_first and one.key not in state.existing),
        before=before,
        objects=objects,
        after=tuple(one for one in wanted if one not in before),
        marked_done=done,
        guards=guards if state.guard_level != guards else None,
        post_pending=() if post else tuple(one.label for one in (*pending, *to_drop) if one not in wanted),
        ownership=ownership,
        obsolete=obsolete,
        dropped=to_drop if post else None,
        served=served,
        records_served=recorded != (served.oldest, served.newest.version),
    )


def _served_after(bundle: SchemaBundle, served: Served | None, migrations: Sequence[Migration]) -> Served:
    if served is None:
        return Served(bundle.release, bundle.release)
    for one in migrations:
        served = replace(served, oldest=one.oldest_served(served, bundle.release))
    return replace(served, newest=bundle.release)


def _leave_newer(
    bundle: SchemaBundle, state: SchemaState, guards: GuardLevel | None, ownership: SchemaOwnership | None
) -> Plan:
    """An empty plan: this release's functions and grants would break the processes of the newer one."""
    if guards not in {None, state.guard_level} or (ownership and ownership.needs_repair):
        raise SchemaNewer(
            f"The database schema is of the newer release {state.release}. Use that release to change its guards or "
            "roles, or to repair its privileges after a restore."
        )
    return Plan(
        bundle,
        state.number,
        roles=False,
        bootstrap=False,
        first_functions=(),
        before=(),
        objects=changes((), recorded={}, existing=frozenset(), schema=bundle.tree.schema),
        after=(),
        marked_done=(),
        guards=None,
        post_pending=(),
        ownership=ownership,
        served=state.served,
        is_newer=True,
    )


def without_rows(bundle: SchemaBundle) -> str:
    """The remedy for a schema whose tables exist, but whose migration history is empty."""
    schema = bundle.tree.schema
    return (
        f"The schema {schema} has its tables but no migration history, as after a schema-only copy. Restore its data "
        f"too, or let replication finish. To start empty instead, run `drop schema {schema} cascade` and migrate again."
    )


def refuse_newer(bundle: SchemaBundle, state: SchemaState) -> None:
    """Raise SchemaNewer if a newer release has migrated the database, and it no longer serves this one."""
    if bundle.release.precedes(state.release) and not state.serves_as_newer(bundle):
        raise SchemaNewer(
            f"The database schema is at {state.release} and no longer serves this release, {bundle.release}. "
            "Use the newer release."
        )


def refuse_changed(bundle: SchemaBundle, state: SchemaState) -> None:
    """Raise MigrationChanged if an applied migration differs from this release's file."""
    shipped = {one.key: one for one in bundle.migrations}
    for key, applied in sorted(state.migrations.items()):
        ours = shipped.get(key)
        if applied.dirty or key.number > bundle.number:  # `refuse_newer` decides about those
            continue
        if ours is None:
            raise MigrationChanged(f"Migration {applied.label} was applied here, but this release does not ship it.")
        if ours.name != applied.name:
            raise MigrationChanged(f"Migration {applied.label} was applied here; this release ships {ours.label}.")
        if ours.checksum != applied.checksum:
            raise MigrationChanged(
                f"Migration {applied.label}, applied by release {applied.release}, has a different checksum in this "
                "release; released migrations must not be edited."
            )


def refuse_gap(bundle: SchemaBundle, state: SchemaState) -> None:
    """Raise MigrationChanged if a stepwise history, packaged or applied, has a gap (MIG-21)."""
    if not bundle.tree.stepwise:
        return
    numbers = [one.number for one in bundle.migrations if one.phase is MigrationPhase.PRE]
    if numbers != list(range(1, len(numbers) + 1)):
        raise MigrationChanged("The migrations of this release have a gap in their versions.")
    earlier = [one for one in bundle.migrations if one.key not in state.migrations and one.phase is MigrationPhase.PRE]
    if earlier and earlier[0].number < state.number:
        raise MigrationChanged(
            f"The migration history has a gap: {earlier[0].label} is missing, but {state.number:04d} was applied."
        )


def _dirty(bundle: SchemaBundle, state: SchemaState, on_dirty: OnDirty) -> tuple[Migration, ...]:
    """The interrupted migrations that this run continues."""
    shipped = {one.key: one for one in bundle.migrations}
    found: list[Migration] = []
    for key, applied in sorted(state.migrations.items()):
        if not applied.dirty:
            continue
        ours = shipped.get(key)
        if ours is None or (on_dirty is OnDirty.REFUSE and not ours.repeatable):
            raise MigrationDirty(
                f"Migration {applied.label} of release {applied.release} stopped half-way. Inspect the database, then "
                "run `seapost migrate --on-dirty again` to rerun it, or `seapost migrate --on-dirty done` if its "
                "changes are complete."
            )
        found.append(ours)
    return tuple(found)


def _step(title: str, text: str, created: set[str]) -> PlanStep:
    return PlanStep(title, text, analyse(text, created))


def _migration_step(migration: Migration, created: set[str]) -> PlanStep:
    how = "" if migration.transactional else " (outside a transaction)"
    return _step(f"migration {migration.label}{how}", migration.text, created)


def _headline(statement: str) -> str:
    line = " ".join(statement.split())
    return line if len(line) <= HEADLINE_MAX else line[: HEADLINE_MAX - 1] + "…"
