"""Runs the manual's settings for Django, which are in the file `recipe`."""

import os
from pathlib import Path

from django.conf import settings
from django.core.cache import cache, caches

CACHES = {
    "default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": os.environ["REDIS_URL"]}
}
exec(Path("recipe").read_text())
settings.configure(CACHES=CACHES)

with caches["locks"].lock("order:7", timeout=30):
    cache.clear()
    assert not caches["locks"].lock("order:7", timeout=30).acquire(blocking=False)
assert caches["locks"].lock("order:7", timeout=600).acquire(blocking=False)
cache.set("page", "text")
