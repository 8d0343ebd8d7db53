"""A plugin of pytest that makes Django choose psycopg2, as it does where psycopg is missing."""

import sys
from importlib import import_module

sys.modules["psycopg"] = None
assert not import_module("django.db.backends.postgresql.psycopg_any").is_psycopg3
import_module("django.db.backends.postgresql.base")
del sys.modules["psycopg"]  # The tests use it for their own statements.
