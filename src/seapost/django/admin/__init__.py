"""Deliveries in Django's admin: add `"seapost.django.admin"` to `INSTALLED_APPS`."""
