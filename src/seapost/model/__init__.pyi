from .delivery import Claim
from .outcome import Acknowledged, ErrorCode, NonRetryable, Outcome, Retryable

__all__ = ["Acknowledged", "Claim", "ErrorCode", "NonRetryable", "Outcome", "Retryable"]
