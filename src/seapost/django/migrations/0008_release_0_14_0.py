"""Release 0.14.0 changes the SQL."""
# pyright: basic
# Django has no types of its own.

from django.db import migrations


class Migration(migrations.Migration):
    """Empty: it only makes `migrate --check` notice the upgrade."""

    dependencies = [("seapost", "0007_release_0_13_0")]  # noqa: RUF012 - Django's convention
