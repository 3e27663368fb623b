"""Release 0.10.0 changes the SQL."""
# pyright: basic
# Django has no types of its own.

from django.db import migrations


class Migration(migrations.Migration):
    """Empty: it only makes `migrate --check` notice the upgrade."""

    dependencies = [("seapost", "0003_release_0_9_0")]  # noqa: RUF012 - Django's convention
