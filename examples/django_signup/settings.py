"""The few settings that the example needs. They are not fit for production."""

import os

SECRET_KEY = "only-for-this-example"
ALLOWED_HOSTS = ["localhost", "127.0.0.1"]
ROOT_URLCONF = "examples.django_signup.views"
WSGI_APPLICATION = "examples.django_signup.wsgi.application"
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "fusee.integrations.django"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": os.environ.get("SIGNUP_DATABASE", "signup.sqlite3"),
        "OPTIONS": {"transaction_mode": "IMMEDIATE"},
    }
}
