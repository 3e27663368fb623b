"""Release 0.13.0 changes the SQL."""
# pyright: basic
# Django has no types of its own.

from django.db import migrations


class Migration(migrations.Migration):
    """Empty: it only makes `migrate --check` notice the upgrade."""

    dependencies = [("seapost", "0006_release_0_12_0")]  # noqa: RUF012 - Django's convention
