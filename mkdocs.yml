site_name: Seapost
site_description: Transactional outbox and inbox for PostgreSQL.
site_dir: build/site
docs_dir: docs

theme:
  name: material
  # The pages load no fonts from anywhere else.
  font: false
  features:
    - content.code.copy
    - navigation.indexes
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
  - docs/.hooks/design_links.py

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
      - Basics:
          - basics/define.md
          - basics/append.md
          - basics/handle.md
          - basics/retry.md
          - basics/test.md
          - basics/deploy.md
      - Your project:
          - guides/django.md
          - guides/celery.md
          - guides/fastapi.md
          - guides/flask.md
          - guides/from-a-job-queue.md
      - Tutorials:
          - tutorials/first-delivery.md
          - tutorials/two-services.md
          - tutorials/first-projection.md
          - tutorials/bill-llm-usage.md
  - Guides:
      - Background jobs:
          - guides/slow-work.md
          - guides/stop-a-job.md
          - guides/scheduling.md
          - guides/groups.md
          - guides/limits.md
          - guides/tenants.md
          - guides/ordering.md
      - In your application:
          - guides/append.md
          - guides/consumers.md
          - guides/testing.md
          - guides/sqlalchemy.md
          - guides/routing.md
      - Between services:
          - guides/webhooks.md
          - guides/streams.md
          - guides/nats.md
      - Advanced:
          - guides/projections.md
          - guides/migrate-an-outbox.md
          - guides/extending.md
  - Operations:
      - operations/production.md
      - operations/postgresql.md
      - operations/console.md
      - operations/diagnosis.md
      - operations/monitoring.md
      - operations/redelivery.md
      - operations/upgrades.md
      - operations/backup.md
      - operations/retention.md
  - Reference:
      - Python API: reference/python.md
      - reference/tasks.md
      - reference/events.md
      - Django: reference/django.md
      - Celery: reference/celery.md
      - reference/runtime.md
      - Projections: reference/projections.md
      - CLI: reference/cli.md
      - Settings: reference/settings.md
      - SQL: reference/sql-functions.md
      - HTTP protocol: reference/http.md
      - Errors: reference/errors.md
      - Metrics and logs: reference/metrics.md
      - reference/glossary.md
  - Background:
      - Concepts:
          - concepts/lifecycle.md
          - concepts/guarantees.md
          - concepts/security.md
      - Evidence:
          - benchmarks/results.md
          - benchmarks/scaling.md
          - benchmarks/method.md
          - Verification: verification/testing.md
  - Orbit:
      - Overview and tutorial: orbit/overview.md
      - orbit/sdk.md
      - orbit/operations.md
      - orbit/api.md
      - HTTP endpoints: orbit/endpoints.md
      - WebSocket protocol: orbit/websocket.md
      - CLI: orbit/cli.md
  - OceanWay:
      - oceanway/overview.md
      - oceanway/api.md
      - oceanway/gateway.md
      - oceanway/prices.md
      - oceanway/accounts.md
      - oceanway/payments.md
      - oceanway/import.md
      - oceanway/billing.md
      - oceanway/operations.md
      - CLI: reference/oceanway-cli.md
