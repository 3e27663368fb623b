"""SQLAlchemy's asynchronous classes. Since 2.1 they need greenlet, which a synchronous program does not install."""

from typing import TYPE_CHECKING

try:
    from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, AsyncSession, async_scoped_session
except ImportError:
    if TYPE_CHECKING:
        raise

    class _Unavailable:
        """Serves in annotations and `isinstance`, and has no instances."""

        __class_getitem__ = classmethod(lambda cls, _item: cls)

    AsyncConnection = AsyncEngine = AsyncSession = async_scoped_session = _Unavailable

__all__ = ["AsyncConnection", "AsyncEngine", "AsyncSession", "async_scoped_session"]
