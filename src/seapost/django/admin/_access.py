"""What a member of staff may see."""
# pyright: basic
# Django has no types of its own.

from typing import Any, TypeAlias

from django.conf import settings
from django.db import connection

from seapost.model.causes import in_words
from seapost.telemetry.error_details import class_and_location

Request: TypeAlias = Any  # middleware adds `user`


def may(request: Request, permission: str) -> bool:
    """Under django-tenants, a tenant's own superuser would otherwise see the tasks of all tenants."""
    public = getattr(settings, "PUBLIC_SCHEMA_NAME", "public")
    return getattr(connection, "schema_name", public) == public and request.user.has_perm(f"seapost_admin.{permission}")


def error_text(request: Request, text: str | None, cause: str | None, code: str | None) -> str:
    """A message can quote the payload."""
    return (text if may(request, "view_payload") else class_and_location(text, cause)) or in_words(cause, code) or ""
