"""Released names that moved to `seapost.harness`."""

from seapost.harness import DemoFailed, Member

__all__ = ["DemoFailed", "Member"]
