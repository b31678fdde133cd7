"""Fair, renewed locks, semaphores and leader election with fencing tokens, for the Paxlock lock server."""

from ._client import Paxlock
from ._errors import LockLost, NotAcquired, Unavailable
from ._lock import Lock
from ._observer import Leader

__all__ = ["Leader", "Lock", "LockLost", "NotAcquired", "Paxlock", "Unavailable"]
