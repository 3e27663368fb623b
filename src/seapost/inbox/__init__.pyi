from .deciding.inbox import Round

__all__ = ["Round"]
