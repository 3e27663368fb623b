"""Release 0.15.0 changes the SQL."""
# pyright: basic
# Django has no types of its own.

from django.db import migrations


class Migration(migrations.Migration):
    """Empty: it only makes `migrate --check` notice the upgrade."""

    dependencies = [("seapost", "0008_release_0_14_0")]  # noqa: RUF012 - Django's convention
