"""Lists the imported code's commands, settings, routes, metrics, migrations and SQL objects as `name: item; item`.

An entry stays compatible while it keeps every released item and gains no item that starts with `requires`.
This module also runs against each release, so it skips what an older one lacks.
"""

import hashlib
import re
from enum import Enum
from importlib import import_module
from pathlib import Path
from unittest.mock import MagicMock

import httpx
from typer.main import get_command

import seapost
from oceanway.cli.composition import register_reads
from oceanway.cli.health import Health
from oceanway.installation.layout import SERVED, Database
from oceanway.installation.settings import Settings
from oceanway.reads.call import PATH as READS_PATH
from oceanway.reads.server import Serving
from orbit.server.http.app import create_app as orbit_app
from orbit.server.ws.endpoint import add_event_endpoint
from seapost.database.installer import migrate
from seapost.runtime.monitor import monitoring
from seapost.runtime.settings import known_fields
from seapost.server.receiver import create_app as receiver_app
from seapost.telemetry import catalog
from tests.compat.python_names import PACKAGES
from tests.oceanway.kit.database import new_database
from tests.orbit.kit.database import new_orbit_database

PROBES = ("/livez", "/readyz", "/metrics")
PLACEHOLDER = re.compile(r"\{[^}]*\}")
SQL_OBJECTS = """
select format('function %s.%s(%s)', n.nspname, p.proname, pg_get_function_identity_arguments(p.oid)),
       array['returns ' || pg_get_function_result(p.oid)]
       || array(select 'optional $' || i from generate_series(p.pronargs - p.pronargdefaults + 1, p.pronargs) as i)
from pg_proc as p join pg_namespace as n on n.oid = p.pronamespace
where n.nspname not in ('pg_catalog', 'information_schema')
union all
select format('view %s.%s', n.nspname, c.relname),
       array(select a.attname || ' ' || format_type(a.atttypid, null)
             from pg_attribute as a where a.attrelid = c.oid and a.attnum > 0 order by a.attnum)
from pg_class as c join pg_namespace as n on n.oid = c.relnamespace
where c.relkind = 'v' and n.nspname not in ('pg_catalog', 'information_schema')
"""


def breaks(released, current):
    """Every way in which the current entries break the released ones."""
    for name, items in released.items():
        if name not in current:
            yield f"{name} is gone"
            continue
        for item in sorted(set(items) ^ set(current[name])):
            if item.startswith("requires") and item not in items:
                # A required option may gain spellings; one of them must have been required before.
                if not any(f"requires {spelling}" in items for spelling in item.split()[1:]):
                    yield f"{name} now {item}"
            elif item in items and not item.startswith("requires"):
                yield f"{name} lost {item}"


def _attributes(module):
    """The attributes of a module, or none if this release lacks it."""
    try:
        return vars(import_module(module))
    except ModuleNotFoundError as error:
        if not module.startswith(error.name):
            raise
        return {}


def commands():
    """Commands with their arguments, options and choices, and the exit codes."""
    found = {}
    for package in PACKAGES:
        main = import_module(f"{package}.cli.main")
        found.update(_commands(package, get_command(main.program() if hasattr(main, "program") else main.app)))
        codes = import_module(f"{package}.cli.exit_codes").ExitCode.__members__
        found[f"exit codes of {package}"] = [f"{name}={code.value}" for name, code in codes.items()]
    return found


def _commands(path, command):
    items = []
    arguments = [one for one in command.params if one.param_type_name == "argument"]
    for one in command.params:
        names = [f"${arguments.index(one) + 1}"] if one in arguments else [*one.opts, *one.secondary_opts]
        kind = one.type_descriptor.annotation
        for name in names:
            items.append(name if one in arguments or one.is_flag else f"{name}=")
            if one.multiple or one.nargs == -1:
                items.append(f"{name} repeats")
            if isinstance(kind, type) and issubclass(kind, Enum):
                items += [f"{name}={choice.value}" for choice in kind]
        if one.required:
            items.append(f"requires {' '.join(names)}")
    yield path, items
    for name, child in getattr(command, "commands", {}).items():
        yield from _commands(f"{path} {name}", child)


def settings():
    """The keys of both settings files, with Seapost's environment variables; OceanWay derives its own from the key."""
    found = {f"seapost {'.'.join(field.place)}": [field.variable] for field in known_fields()}
    for section, table in Settings.model_fields.items():
        found[f"oceanway {section}"] = [
            key
            for name, field in table.annotation.model_fields.items()
            for key in getattr(field.validation_alias, "choices", [name])
        ]
    return found


def metrics():
    """Metric names with their type and labels."""
    declared = [*vars(catalog).values(), *_attributes("oceanway.upkeep.unbilled").values()]
    found = {one.name: [str(one.kind), *one.labels] for one in declared if isinstance(one, catalog.Metric)}
    for name, (_help, labels) in _attributes("orbit.server.metrics").get("GAUGES", {}).items():
        found[f"orbit_{name}"] = ["gauge", *labels]
    return found


def migrations():
    """The migration files of all three packages, with their SHA-256."""
    source = Path(seapost.__file__).parents[1]
    return {
        path.relative_to(source).as_posix(): [hashlib.sha256(path.read_text(encoding="utf-8").encode()).hexdigest()]
        for package in PACKAGES
        for path in (source / package).glob("**/sql/migrations/*.sql")
    }


def django_migrations():
    """Django's migrations, and one SHA-256 for all the SQL that `manage.py migrate` installs."""
    package = Path(seapost.__file__).parent
    sql = "".join(path.read_text(encoding="utf-8") for path in sorted(package.glob("sql/**/*.sql")))
    names = sorted(path.stem for path in package.glob("django/migrations/0*.py"))
    return {"migrations": names, "sql": [hashlib.sha256(sql.encode()).hexdigest()]}


async def routes():
    """Paths with their methods; the two health endpoints have no routing table, so they are probed."""
    orbit = orbit_app(MagicMock())
    add_event_endpoint(orbit, MagicMock())
    receiver = receiver_app([MagicMock(inbox=seapost.Inbox("billing"))], verifier=None)
    found = {}
    for program, app in (("orbit serve", orbit), ("seapost serve", receiver)):
        for route in app.routes:
            path = PLACEHOLDER.sub("{}", route.path)
            found.setdefault(f"{program} {path}", []).extend(sorted(getattr(route, "methods", ["WEBSOCKET"])))
    if oceanway_app := _attributes("oceanway.api.app").get("create_app"):
        for path, methods in oceanway_app(MagicMock()).openapi()["paths"].items():
            found[f"oceanway api {PLACEHOLDER.sub('{}', path)}"] = sorted(map(str.upper, methods))
    for owner in SERVED:
        serving = Serving(owner, verifier=MagicMock())
        register_reads(serving, MagicMock())
        for one in serving.operations:
            found.setdefault(f"oceanway serve {owner} {READS_PATH}/{one.name}", []).append(f"purpose {one.purpose}")
    with monitoring("127.0.0.1", 0, list) as port:
        for program, transport in (
            ("seapost dispatch", httpx.AsyncHTTPTransport()),
            ("oceanway serve", httpx.ASGITransport(Health(MagicMock()))),
        ):
            async with httpx.AsyncClient(transport=transport, base_url=f"http://127.0.0.1:{port}") as client:
                for path in PROBES:
                    if (await client.get(path)).status_code in {200, 503}:
                        found[f"{program} {path}"] = ["GET"]
    return found


def sql_objects(server):
    """Functions and views of every schema, from the catalogs of newly installed databases."""
    schemas = _attributes("oceanway.installation.schemas") or _attributes("oceanway.api.schema")
    found, api_tree = {}, schemas.get("api_tree")
    for database in [new_orbit_database(server), *(new_database(server, one) for one in Database)]:
        if api_tree and database.connect().execute("select to_regnamespace('billing')").fetchone()[0]:
            migrate(database.dsn, tree=api_tree())
        found.update(database.connect().execute(SQL_OBJECTS).fetchall())
        server.drop(database)
    return found
