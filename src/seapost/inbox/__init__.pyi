from .deciding import Round

__all__ = ["Round"]
