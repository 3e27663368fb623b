from .outcome import ErrorCode

__all__ = ["ErrorCode"]
