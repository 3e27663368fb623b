"""Reads the metrics and spans that the product exports."""

from contextlib import contextmanager
from unittest.mock import patch

from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from prometheus_client.parser import text_string_to_metric_families


def values(exposition, name, **labels):
    """The values of the samples that have this name and these labels."""
    samples = (one for family in text_string_to_metric_families(exposition.decode()) for one in family.samples)
    return [one.value for one in samples if one.name == name and labels.items() <= one.labels.items()]


@contextmanager
def recording():
    """Use the real SDK in the block, and yield a function that lists finished spans by name prefix.

    `set_tracer_provider` cannot be undone, so the lookup is patched instead.
    """
    provider, exporter = TracerProvider(shutdown_on_exit=False), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    with patch.object(trace, "get_tracer_provider", lambda: provider):
        yield lambda prefix="": [span for span in exporter.get_finished_spans() if span.name.startswith(prefix)]
