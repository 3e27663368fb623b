"""The same settings for both systems, except for the queue's app."""

import os

from psycopg.conninfo import conninfo_to_dict

_options = conninfo_to_dict(os.environ["BENCH_DSN"])
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": _options.pop("dbname"),
        "OPTIONS": _options,
        "CONN_MAX_AGE": None,  # by default, Procrastinate would reconnect for every job
    }
}
INSTALLED_APPS = [*os.environ.get("BENCH_DJANGO_APP", "").split(), "benchmarks.handlers.django_app"]
if _backend := os.environ.get("BENCH_TASKS_BACKEND"):
    _queues = ["default", "celery"] if "BENCH_RELAY" in os.environ else ["default"]
    TASKS = {"default": {"BACKEND": _backend, "QUEUES": _queues}}
    SEAPOST = {"MODULES": ()}  # without the inbox of the `django` workload
if CELERY_BROKER_URL := os.environ.get("BENCH_BROKER_URL"):
    CELERY_IMPORTS = ["benchmarks.handlers.django_app.celery_tasks"]
    CELERY_DB_REUSE_MAX = 1_000_000  # Celery ignores CONN_MAX_AGE, and would reconnect for every task
    if _backend and "BENCH_RELAY" not in os.environ:
        CELERY_BROKER_TRANSPORT = "seapost.django.celery:Transport"
if "django_celery_outbox" in INSTALLED_APPS:
    CELERY_OUTBOX_APP = "benchmarks.handlers.django_app.celery_app.app"
    MONITORING_STATSD_HOST, MONITORING_STATSD_PORT = "127.0.0.1", int(os.environ["BENCH_STATSD_PORT"])
