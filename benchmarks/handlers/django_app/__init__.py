"""A Django project with one handler, which `seapost_worker` or `procrastinate worker` runs."""
