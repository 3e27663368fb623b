"""What Django's tasks and Celery's both use."""
