from .libraries import adopt_library_logs

__all__ = ["adopt_library_logs"]
