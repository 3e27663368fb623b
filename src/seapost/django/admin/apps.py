"""Gives the app a label other than that of Django's admin."""
# pyright: basic
# Django has no types of its own.

from django.apps import AppConfig
from django.core.checks import Tags, register


class SeapostAdminConfig(AppConfig):
    """The `seapost_admin` app."""

    name = "seapost.django.admin"
    label = "seapost_admin"
    verbose_name = "Seapost"

    def ready(self) -> None:
        """Add the check, which needs the model."""
        from seapost.django.admin._checks import check_sites  # noqa: PLC0415

        register(check_sites, Tags.urls)
