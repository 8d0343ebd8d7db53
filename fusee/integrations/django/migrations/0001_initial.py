"""Create Fusee's two tables."""

# ruff: noqa: RUF012 - Django wants lists
from django.db import migrations, models


class Migration(migrations.Migration):
    """The first migration."""

    initial = True

    operations = [
        migrations.CreateModel(
            name="OutboxRow",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("outbox", models.TextField()),
                ("workflow_id", models.TextField()),
                ("action", models.TextField()),
                ("request", models.BinaryField()),
                ("created_us", models.BigIntegerField()),
                ("due_us", models.BigIntegerField()),
                ("lease", models.TextField(blank=True)),
                ("attempts", models.BigIntegerField()),
                ("error", models.TextField(blank=True)),
                ("is_refused", models.BooleanField()),
            ],
            options={
                "db_table": "fusee_outbox",
                "indexes": [
                    models.Index(
                        fields=["outbox", "is_refused", "id"], name="fusee_outbox_waiting"
                    ),
                    models.Index(
                        fields=["workflow_id", "outbox", "due_us"], name="fusee_outbox_due"
                    ),
                ],
            },
        ),
        migrations.CreateModel(
            name="StepResult",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "namespace",
                        "step_key",
                        blank=True,
                        editable=False,
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("namespace", models.TextField()),
                ("step_key", models.TextField()),
                ("result", models.BinaryField(null=True)),
                ("check_us", models.BigIntegerField()),
                ("unused_us", models.BigIntegerField()),
            ],
            options={
                "db_table": "fusee_results",
                "indexes": [
                    models.Index(fields=["namespace", "check_us"], name="fusee_results_due")
                ],
            },
        ),
    ]
