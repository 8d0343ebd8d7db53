import json
import os

SECRET_KEY = "only-for-this-test"
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "blog.views"
INSTALLED_APPS = ["blog", "fusee.integrations.django"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
DEBUG_PROPAGATE_EXCEPTIONS = True
TASKS = {"default": {"BACKEND": "fusee.integrations.django.tasks.Backend"}}

with open("settings.json") as file:
    globals().update(json.load(file))
if os.environ.get("BLOG_IS_BROKEN"):
    raise RuntimeError("the settings are broken")
