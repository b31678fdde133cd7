"""Fair, renewed locks, semaphores and leader election with fencing tokens, for the Paxlock lock server."""

from ._client import Paxlock
from ._errors import Cancelled, Closed, Deadlock, LockLost, NotAcquired, Unavailable
from ._lock import AsyncLock, BlockingLock, Lock
from ._observer import Leader

__all__ = [
    "AsyncLock",
    "BlockingLock",
    "Cancelled",
    "Closed",
    "Deadlock",
    "Leader",
    "Lock",
    "LockLost",
    "NotAcquired",
    "Paxlock",
    "Unavailable",
]
