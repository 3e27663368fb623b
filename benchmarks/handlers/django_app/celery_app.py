"""The project's Celery app."""
# pyright: basic
# Celery has no types of its own.

from celery import Celery

app = Celery("bench")
app.config_from_object("django.conf:settings", namespace="CELERY")
