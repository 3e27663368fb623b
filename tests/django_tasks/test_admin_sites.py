"""A project with admin sites of its own."""

import pytest

from tests.django_tasks.test_admin_pages import SETTINGS

URLS = """
from django.contrib import admin
from django.urls import include, path
from seapost.django.admin.admin import Delivery, DeliveryAdmin

customers, staff = admin.AdminSite(), admin.AdminSite("staff")
"""
REGISTER = "staff.register(Delivery, DeliveryAdmin)\n"
OWN = "urlpatterns = [path('c/', customers.urls), path('s/', staff.urls)]\n"
NESTED = "path('n/', include(([path('a/', {}.urls)], 'outer')))"
CASES = {
    "own sites": (OWN, 1),
    "own site in a namespace": (f"urlpatterns = [{NESTED.format('staff')}]", 1),
    "the second site has the pages": (REGISTER + OWN, 0),
    "Django's site in a namespace": (f"urlpatterns = [path('s/', staff.urls), {NESTED.format('admin.site')}]", 0),
    "the site with the pages is on another host": (REGISTER + "urlpatterns = [path('c/', customers.urls)]", 0),
    "no admin in this deployment": ("urlpatterns = []", 0),
}
VISIT = """
from django.contrib.auth.models import User
from django.test import Client, override_settings
(client := Client()).force_login(User.objects.create_superuser("ada"))
with override_settings(ALLOWED_HOSTS=["*"]):
    print([client.get(f"/{one}/seapost_admin/delivery/").status_code for one in "sc"])
"""


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("case", CASES)
def test_the_check_warns_only_if_no_site_has_deliveries(site, case):
    """The command succeeds either way."""
    urls, warnings = CASES[case]
    site.write(SETTINGS, urls=URLS + urls)
    assert site.manage("check").count("seapost.W012") == warnings


@pytest.mark.scenario
def test_only_the_chosen_site_gets_the_pages(site):
    """With the guide's two lines."""
    site.write(SETTINGS, urls=URLS + REGISTER + OWN)
    site.manage("migrate")
    assert "[200, 404]" in site.manage("shell", "-c", VISIT)
