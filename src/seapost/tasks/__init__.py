"""Tasks: `Queue`, and what its tasks share with those of Django and Celery."""
