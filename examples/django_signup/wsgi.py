"""The entry point of `runserver` and of production servers, and so the place to open the engine."""

import os

from django.core.wsgi import get_wsgi_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "examples.django_signup.settings")
application = get_wsgi_application()

from .workflows import db, engine  # noqa: E402 - it imports models, so Django must be ready

engine.sync.open(lock_timeout="20s")  # During a reload, the old worker closes it meanwhile.
db.relay(engine).start()  # It deletes the steps' old results, and would deliver `db.start`.
