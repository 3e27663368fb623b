"""What a Django process reads and loads."""

import sys
from pathlib import Path

import pytest

from tests.django_tasks import test_admin_pages as admin
from tests.django_tasks.test_task_results import SETTINGS
from tests.kit.commands import Running, finished

PYTHON, ROOT = Path(sys.executable), Path(__file__).parents[2]
SHOW = "from seapost.django import project; print(project.settings().monitor)"
MANAGE = """
if __name__ == "__main__":
    import sys
    from django.core.management import execute_from_command_line
    sys.is_prepared = True
    execute_from_command_line()
"""
MIGRATE = """
import sys
from django.core.management import execute_from_command_line
sys.addaudithook(lambda event, given: event == "open" and str(given[0]).endswith(".sql") and print(given[0]))
execute_from_command_line(["manage.py", "migrate", "-v0"])
print(*sys.modules)
"""


def test_djangos_settings_go_between_variables_and_the_file(site):
    """The commands read them too, and a mistake names its place."""
    site.write("SEAPOST = {'SETTINGS': {'monitor': {'port': 2, 'host': 'django'}}}")
    (site.folder / "seapost.toml").write_text("[monitor]\nport = 1\nhost = 'file'\nregion = 'file'")
    site.env["SEAPOST_MONITOR_PORT"] = "3"
    assert {"port=3", "host='django'", "region='file'"} <= {*site.manage("shell", "-c", SHOW).split()}
    site.write("SEAPOST = {'SETTINGS': {'monitor': {'prot': 2}}}")
    assert "did you mean monitor.port? (SEAPOST['SETTINGS'])" in site.manage("seapost", "status", code=3)
    site.write("SEAPOST = {'SETTINGS': {'monitor': {'port': object()}}}")
    assert "SEAPOST['SETTINGS']: values must be" in site.manage("check", code=1)


@pytest.mark.scenario
def test_a_web_process_loads_no_part_of_a_worker(site):
    """In a project with tasks and the admin."""
    settings = "INSTALLED_APPS = ['seapost.django', 'jobs']" + admin.SETTINGS + SETTINGS
    site.write(settings, urls=admin.URLS, tasks="from django.tasks import task\n@task\ndef rest(): pass")
    program = "import django, sys; django.setup(); import jobs.tasks, jobs.urls; print(*sys.modules)"
    done = finished(PYTHON, ["-c", program], folder=site.folder, env=site.env | {"PYTHONPATH": str(ROOT)})
    loaded = {one.removeprefix("seapost.") for one in done.stdout.split()}
    assert "jobs.tasks" in loaded, done.stderr
    assert not loaded & {"dispatcher", "database.installer", "projections", "upkeep", "prometheus_client"}


@pytest.mark.scenario
def test_migrate_loads_no_feature_that_the_project_lacks(site):
    """It reads each SQL file once. A projection that is not registered is still named, even without a route."""
    settings = "INSTALLED_APPS = ['seapost.django', 'jobs']" + SETTINGS
    site.write(settings, tasks="from django.tasks import task\n@task\ndef rest(): pass")
    site.manage("migrate")
    done = finished(PYTHON, ["-c", MIGRATE], folder=site.folder, env=site.env | {"PYTHONPATH": str(ROOT)})
    loaded = [one.removeprefix("seapost.") for one in done.stdout.split()]
    assert "runtime.deployment.routes" in loaded, done.stderr
    assert {"runtime.deployment.unregistered", "runtime.operator", "prometheus_client", "rich"} & {*loaded} == set()
    assert [one.endswith("/delivery/renew_v1.sql") for one in loaded].count(True) == 1

    site.write(settings, inbox="import seapost\nsales = seapost.Projection('sales', '1')")
    assert "projection cutover jobs.inbox:sales" in site.manage("migrate")


@pytest.mark.scenario
def test_a_reloading_worker_runs_manage_py(site):
    """It may prepare the process, as django-configurations requires."""
    site.write()
    site.manage("migrate")
    site.write("import sys; assert sys.is_prepared")
    (site.folder / "manage.py").write_text(MANAGE)
    options = {"folder": site.folder, "env": site.env | {"PYTHONPATH": str(ROOT)}, "program": PYTHON}
    with Running("manage.py", "seapost_worker", "--reload", **options) as worker:
        assert worker.logged("dispatcher.started")
