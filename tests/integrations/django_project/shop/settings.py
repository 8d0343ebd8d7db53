import gc
import json
import os
import sys

gc.disable()  # The collector would close a forgotten connection at some times, and hide it.
if os.environ["SHOP_DRIVER"] == "psycopg2":
    sys.modules["psycopg"] = None  # Django prefers it.

SECRET_KEY = "only-for-this-test"
ROOT_URLCONF = "shop.views"
INSTALLED_APPS = ["shop", "fusee.integrations.django"]
MIDDLEWARE = ["django.middleware.common.CommonMiddleware"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
DATABASES = {"default": json.loads(os.environ["SHOP_DATABASE"])}
