"""The Django application that owns Fusee's tables."""

from django.apps import AppConfig
from django.db.backends.signals import connection_created

from fusee.integrations.django.dropped_connections import check_in_steps
from fusee.integrations.django.parallel_tests import use_test_file
from fusee.integrations.django.step_processes import set_up_in_step_processes
from fusee.integrations.django.thread_connections import close_with_thread


class FuseeConfig(AppConfig):
    """Labels the application "fusee", because its package is called "django"."""

    name = "fusee.integrations.django"
    label = "fusee"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """Look after the connections of steps and relays, and prepare for step processes."""
        connection_created.connect(use_test_file)  # pyright: ignore[reportUnknownMemberType]
        connection_created.connect(close_with_thread)  # pyright: ignore[reportUnknownMemberType]
        connection_created.connect(check_in_steps)  # pyright: ignore[reportUnknownMemberType]
        set_up_in_step_processes()
