"""The project's Celery app."""
# pyright: basic
# Celery has no types of its own.

import os
from importlib import import_module

from celery import Celery

_is_outbox = os.environ.get("BENCH_DJANGO_APP") == "django_celery_outbox"
_kind = import_module("django_celery_outbox").OutboxCelery if _is_outbox else Celery
app = _kind("bench", amqp=os.environ.get("BENCH_RELAY"))
app.config_from_object("django.conf:settings", namespace="CELERY")
