"""Bills usage exports through the API."""
