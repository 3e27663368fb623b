from .arrays import ByteaArray, Int8Array, TextArray
from .calls import Row, call, send
from .durability import barrier, durable_read

__all__ = ["ByteaArray", "Int8Array", "Row", "TextArray", "barrier", "call", "durable_read", "send"]
