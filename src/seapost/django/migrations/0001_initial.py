"""Installs Seapost's schema. Reversing it keeps the schema and its events."""
# pyright: basic
# Django has no types of its own.

from django.db import migrations

from seapost.django.deploy import install


class Migration(migrations.Migration):
    """Migrations that use Seapost's schema depend on this one."""

    initial = True
    atomic = False
    operations = [migrations.RunPython(install, migrations.RunPython.noop)]  # noqa: RUF012 - Django's convention
