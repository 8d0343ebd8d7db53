"""The settings, from the variables that `on_django` sets."""

import os
from urllib.parse import urlsplit

from bench.placement.task_trial import WORKERS

_url = urlsplit(os.environ["BENCH_DATABASE"])

INSTALLED_APPS = ["fusee.integrations.django"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": _url.path.lstrip("/"),
        "USER": _url.username,
        "PASSWORD": _url.password,
        "HOST": _url.hostname,
        "PORT": _url.port,
    }
}
TASKS = {
    "default": {
        "BACKEND": "fusee.integrations.django.tasks.Backend",
        "OPTIONS": {
            "concurrency": WORKERS,
            "engine": {"dir": os.path.join(os.environ["BENCH_DIR"], "tasks")},
        },
    }
}
