"""The Django application that owns Fusee's tables."""

from django.apps import AppConfig
from django.db.backends.signals import connection_created

from fusee.integrations.django.thread_connections import close_with_thread


class FuseeConfig(AppConfig):
    """Labels the application "fusee", because its package is called "django"."""

    name = "fusee.integrations.django"
    label = "fusee"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """Let the threads of steps and relays close their connections as they end."""
        connection_created.connect(close_with_thread)  # pyright: ignore[reportUnknownMemberType]
