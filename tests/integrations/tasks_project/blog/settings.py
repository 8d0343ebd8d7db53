import json
import os

import fusee

SECRET_KEY = "only-for-this-test"
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "blog.views"
INSTALLED_APPS = ["blog", "fusee.integrations.django"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
DEBUG_PROPAGATE_EXCEPTIONS = True
TASKS = {"default": {"BACKEND": "fusee.integrations.django.tasks.Backend"}}


def with_retry(given):
    if "retry" not in given:
        return given
    return given | {"retry": fusee.Retry(**given["retry"], never_on=(LookupError,))}


with open("settings.json") as file:
    globals().update(json.load(file, object_hook=with_retry))
if os.environ.get("BLOG_IS_BROKEN"):
    raise RuntimeError("the settings are broken")
