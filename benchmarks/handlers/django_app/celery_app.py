"""The project's Celery app."""
# pyright: basic
# Celery has no types of its own.

import os

from celery import Celery

app = Celery("bench", amqp=os.environ.get("BENCH_RELAY"))
app.config_from_object("django.conf:settings", namespace="CELERY")
