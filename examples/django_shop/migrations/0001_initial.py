"""Customers, orders and invoices."""
# pyright: basic, reportAttributeAccessIssue=false, reportArgumentType=false
# Django has no types of its own.

from django.db import migrations, models


class Migration(migrations.Migration):
    """Creates the tables."""

    initial = True
    operations = [  # noqa: RUF012 - Django's convention
        migrations.CreateModel(
            "Customer",
            [
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("email", models.EmailField(max_length=254, unique=True)),
            ],
        ),
        migrations.CreateModel(
            "Order",
            [
                ("id", models.CharField(primary_key=True, max_length=100, serialize=False)),
                ("cents", models.PositiveIntegerField()),
                ("revision", models.PositiveIntegerField(default=1)),
            ],
        ),
        migrations.CreateModel(
            "Invoice",
            [
                ("order_id", models.CharField(primary_key=True, max_length=100, serialize=False)),
                ("cents", models.PositiveIntegerField()),
            ],
        ),
    ]
