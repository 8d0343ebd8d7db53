"""The entry point for a production server. Runs continue at startup, before the first request."""

from .app import app, open_engine

open_engine()
application = app
