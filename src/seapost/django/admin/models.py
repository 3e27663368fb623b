"""Django ties permissions and the admin's menu to a model. This one has no table, migration or rows."""
# pyright: basic
# Django has no types of its own.

from django.db import models


class _NoRows(models.Manager):
    def get_queryset(self) -> models.QuerySet:
        """`dumpdata` reads unmanaged models too."""
        return super().get_queryset().none()


class Delivery(models.Model):  # noqa: DJ008 - it has no instances
    """Stands for the deliveries that `Operator` lists."""

    id = models.UUIDField(primary_key=True)
    objects = _NoRows()

    class Meta:
        """Payloads and each action have a permission of their own."""

        managed = False
        base_manager_name = "objects"
        verbose_name_plural = "deliveries"
        default_permissions = ("view",)
        permissions = (
            ("retry_delivery", "Can retry delivery"),
            ("retire_delivery", "Can retire delivery"),
            ("view_payload", "Can view payloads and error messages"),
        )
