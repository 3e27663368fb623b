# One image for both services. Build it from the root of the repository, as compose.yaml does.
FROM python:3.15-slim

COPY pyproject.toml PACKAGE.md LICENSE /build/
COPY src /build/src
RUN pip install --no-cache-dir '/build[server,sqlalchemy,alembic]' && rm -r /build

WORKDIR /app
COPY examples/__init__.py examples/
COPY examples/shop examples/shop

ENV PYTHONUNBUFFERED=1
USER 65534:65534
CMD ["python", "-m", "uvicorn", "examples.shop.orders:from_environment", "--factory", "--host=0.0.0.0", "--port=8000"]
