"""Settings whose test database is a link."""
from settings import *  # noqa: F401, F403
from settings import DATABASES

DATABASES["default"]["TEST"] = {"NAME": "shop.db"}
