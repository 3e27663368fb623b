"""The Django app: add `"seapost.django"` to `INSTALLED_APPS`."""
