# The passwords are for a trial on one machine. The keys come from `seapost init --keys > .env`.
x-service: &service
  build:
    context: ../..
    dockerfile: examples/shop/Dockerfile
  read_only: true
  stop_grace_period: 45s

x-probe: &probe
  interval: 5s
  start_period: 30s

services:
  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: postgres
    volumes:
      - ./databases.sql:/docker-entrypoint-initdb.d/databases.sql:ro
    healthcheck:
      <<: *probe
      test: [CMD, pg_isready, --host=127.0.0.1]

  migrate-orders:
    <<: *service
    command: [python, -m, examples.shop.migrations]
    environment:
      DATABASE_URL: postgresql://orders:orders@db/orders
    depends_on:
      db: { condition: service_healthy }

  migrate-billing:
    <<: *service
    command: [seapost, migrate]
    environment:
      DATABASE_URL: postgresql://billing:billing@db/billing
    depends_on:
      db: { condition: service_healthy }

  billing:
    <<: *service
    command: [python, -m, uvicorn, "examples.shop.billing:from_environment", --factory, --host=0.0.0.0, --port=8001, --http=h11]
    environment:
      DATABASE_URL: postgresql://billing:billing@db/billing
      SEAPOST_RECEIVER_PUBLIC_KEYS: ${SEAPOST_RECEIVER_PUBLIC_KEYS:?run seapost init --keys}
    ports: ["127.0.0.1:8001:8001"]
    healthcheck:
      <<: *probe
      test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8001/events/readyz')"]
    depends_on:
      migrate-billing: { condition: service_completed_successfully }

  orders:
    <<: *service
    environment:
      DATABASE_URL: postgresql://orders:orders@db/orders
      SEAPOST_WORKLOAD_PRIVATE_KEY: ${SEAPOST_WORKLOAD_PRIVATE_KEY:?run seapost init --keys}
      SEAPOST_DESTINATIONS_BILLING_URL: http://billing:8001/events/seapost/v1/deliveries
      SEAPOST_DESTINATIONS_BILLING_ALLOW_NETWORKS: billing
    ports: ["127.0.0.1:8000:8000"]
    healthcheck:
      <<: *probe
      test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/readyz')"]
    depends_on:
      migrate-orders: { condition: service_completed_successfully }
