from .catalog import Kind, Metric
from .gauges import Gauges, Reading
from .libraries import adopt_library_logs
from .sampler import Sampler, deferred_sampling

__all__ = ["Gauges", "Kind", "Metric", "Reading", "Sampler", "adopt_library_logs", "deferred_sampling"]
