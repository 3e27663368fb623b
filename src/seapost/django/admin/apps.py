"""Gives the app a label other than that of Django's admin."""

from __future__ import annotations

from django.apps import AppConfig


class SeapostAdminConfig(AppConfig):
    """The `seapost_admin` app."""

    name = "seapost.django.admin"
    label = "seapost_admin"
    verbose_name = "Seapost"
