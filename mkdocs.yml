site_name: Seapost
site_description: Background tasks and events on PostgreSQL, for Python.
site_dir: build/site
docs_dir: docs

theme:
  name: material
  # The pages load no fonts from anywhere else.
  font: false
  features:
    - content.code.copy
    - content.tabs.link
    - navigation.sections
    - navigation.tabs
    - navigation.footer
    - navigation.top
    - toc.follow
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: indigo
      toggle:
        icon: material/weather-night
        name: Dark
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: indigo
      toggle:
        icon: material/weather-sunny
        name: Light

hooks:
  - docs/.hooks/reference.py

extra_css:
  - assets/site.css

plugins:
  - meta
  - search
  - offline

extra:
  polyfills:
    - assets/iframe-worker.js

markdown_extensions:
  - admonition
  - attr_list
  - def_list
  - footnotes
  - md_in_html
  - tables
  - toc:
      permalink: true
  - pymdownx.details
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tabbed:
      alternate_style: true

validation:
  nav:
    omitted_files: warn
  links:
    absolute_links: warn
    anchors: warn
    not_found: warn
    unrecognized_links: warn

nav:
  - Start:
      - index.md
      - start/first-task.md
      - start/django.md
      - start/fastapi.md
      - start/flask.md
      - start/celery.md
      - start/other-queues.md
  - Tasks:
      - tasks/define.md
      - tasks/retries.md
      - tasks/results.md
      - tasks/unique.md
      - tasks/scheduling.md
      - tasks/atomic.md
      - tasks/long-tasks.md
      - tasks/timeouts.md
      - tasks/limits.md
      - tasks/groups.md
      - tasks/testing.md
      - tasks/deploying.md
  - Events:
      - events/first-event.md
      - events/append.md
      - events/handle.md
      - events/routes.md
      - events/ordering.md
      - events/scheduling.md
      - events/testing.md
      - events/two-services.md
      - events/webhooks.md
  - Advanced:
      - advanced/projections.md
      - advanced/brokers.md
      - advanced/migrate-an-outbox.md
      - advanced/extending.md
  - Operations:
      - operations/production.md
      - operations/connections.md
      - operations/failed-work.md
      - operations/monitoring.md
      - operations/deleting.md
      - operations/archives.md
      - operations/backup.md
      - operations/upgrading.md
  - Reference:
      - reference/tasks.md
      - Django: reference/django.md
      - Celery: reference/celery.md
      - reference/events.md
      - reference/routes.md
      - reference/brokers.md
      - reference/runtime.md
      - reference/operations.md
      - reference/console.md
      - reference/redelivery.md
      - Python API: reference/python.md
      - CLI: reference/cli.md
      - Settings: reference/settings.md
      - SQL: reference/sql-functions.md
      - HTTP protocol: reference/http.md
      - Errors: reference/errors.md
      - Metrics and logs: reference/metrics.md
      - reference/glossary.md
  - Background:
      - background/guarantees.md
      - background/security.md
      - background/benchmarks.md
  - Orbit:
      - orbit/tutorial.md
      - orbit/workers.md
      - orbit/consumers.md
      - orbit/customers.md
      - orbit/operations.md
      - orbit/api.md
      - HTTP endpoints: orbit/endpoints.md
      - WebSocket protocol: orbit/websocket.md
      - CLI: orbit/cli.md
  - OceanWay:
      - oceanway/tutorial.md
      - oceanway/metering.md
      - oceanway/agents.md
      - oceanway/prices.md
      - oceanway/accounts.md
      - oceanway/stripe.md
      - oceanway/imports.md
      - oceanway/proxy.md
      - oceanway/review.md
      - oceanway/operations.md
      - oceanway/usage-formats.md
      - oceanway/reference.md
      - CLI: reference/oceanway-cli.md
