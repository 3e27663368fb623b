"""Deliveries registers with Django's own admin site, which a project need not serve."""
# pyright: basic
# Django has no types of its own.

from collections.abc import Iterator

from django.conf import settings
from django.contrib.admin.sites import all_sites, site
from django.core import checks
from django.urls import URLResolver, get_resolver

from seapost.django.admin.models import Delivery

_PAGE = "seapost_admin_delivery_changelist"


def check_sites(**_: object) -> list[checks.CheckMessage]:
    """Warn if the project serves admin sites, and none has the pages. One of its own may be in another URLconf."""
    served = list(_admin_sites(get_resolver())) if getattr(settings, "ROOT_URLCONF", None) else []
    if not served or any(_PAGE in one.reverse_dict for one in served):
        return []
    if sum(one.is_registered(Delivery) for one in all_sites) > site.is_registered(Delivery):
        return []
    hint = (
        "Import Delivery and DeliveryAdmin from seapost.django.admin.admin, and register them with your staff's site."
    )
    return [checks.Warning("None of your admin sites has the page Deliveries.", hint=hint, id="seapost.W012")]


def _admin_sites(resolver: URLResolver) -> Iterator[URLResolver]:
    for one in resolver.url_patterns:  # pyright: ignore[reportGeneralTypeIssues] - a cached property
        if isinstance(one, URLResolver):
            yield from [one] if one.app_name == "admin" else _admin_sites(one)
