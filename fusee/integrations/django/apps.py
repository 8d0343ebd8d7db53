"""The Django application that owns Fusee's tables."""

from django.apps import AppConfig


class FuseeConfig(AppConfig):
    """Labels the application "fusee", because its package is called "django"."""

    name = "fusee.integrations.django"
    label = "fusee"
    default_auto_field = "django.db.models.BigAutoField"
