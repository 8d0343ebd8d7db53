"""Fusee's tables as models, for migrations and for inspection. Fusee itself uses SQL."""

# Without the plugin of django-stubs, type checkers cannot infer the types of fields.
# mypy: disable-error-code="var-annotated"
# pyright: reportUnknownVariableType=false
from django.db import models


class StepResult(models.Model):
    """The result of one transactional step."""

    pk = models.CompositePrimaryKey("namespace", "step_key")
    namespace = models.TextField()
    step_key = models.TextField()
    result = models.BinaryField(null=True)
    check_us = models.BigIntegerField()
    unused_us = models.BigIntegerField()

    class Meta:
        """The same table as in `fusee.integrations.sqlalchemy.metadata`."""

        db_table = "fusee_results"
        indexes = (models.Index(name="fusee_results_due", fields=["namespace", "check_us"]),)


class OutboxRow(models.Model):
    """A start or a signal that has not been delivered."""

    outbox = models.TextField()
    workflow_id = models.TextField()
    action = models.TextField()
    request = models.BinaryField()
    created_us = models.BigIntegerField()
    due_us = models.BigIntegerField()
    lease = models.TextField(blank=True)
    attempts = models.BigIntegerField()
    error = models.TextField(blank=True)
    is_refused = models.BooleanField()

    class Meta:
        """The same table as in `fusee.integrations.sqlalchemy.metadata`."""

        db_table = "fusee_outbox"
        indexes = (
            models.Index(name="fusee_outbox_waiting", fields=["outbox", "is_refused", "id"]),
            models.Index(name="fusee_outbox_due", fields=["workflow_id", "outbox", "due_us"]),
        )
