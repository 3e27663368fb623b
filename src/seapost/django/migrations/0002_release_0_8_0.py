"""Release 0.8.0 changes the SQL."""
# pyright: basic
# Django has no types of its own.

from django.db import migrations


class Migration(migrations.Migration):
    """Empty: it only makes `migrate --check` notice the upgrade."""

    dependencies = [("seapost", "0001_initial")]  # noqa: RUF012 - Django's convention
