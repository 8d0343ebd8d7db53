"""The diagnostics about settings, definitions and the machine."""

from fusee.base.diagnostics.entry import Diagnostic

ENTRIES = (
    Diagnostic(
        "misspelt-variable",
        "An environment variable is no setting, but its name is close to one.",
        "Correct its name.",
        stops="opening",
    ),
    Diagnostic(
        "duration-without-unit",
        "A setting that people give in days is a plain number, which means seconds.",
        'Add the unit, as in `"7d"`.',
        stops="opening",
        is_strict=True,
    ),
    Diagnostic(
        "volatile-directory",
        "The data directory is on a file system that may lose acknowledged work.",
        "Use a local disk.",
        stops="opening",
        strict_if="the directory is in memory, as on tmpfs, and not below the temporary directory",
    ),
    Diagnostic(
        "certificate-mismatch",
        "A replica's certificate does not have its name or its cluster's name, so its peers will"
        " refuse it.",
        "Use the certificate that was issued for this replica.",
        stops="opening",
        is_strict=True,
    ),
    Diagnostic(
        "doubtful-token",
        "A line of the token file is a valid token, but looks like a name, a role or a comment.",
        "Move named tokens below their heading, and begin comments with `#`.",
        stops="opening",
        strict_if="the line has a name or roles",
        per="line",
    ),
    Diagnostic(
        "address-differs",
        "A replica's configured address is not the one that its group knows.",
        "If the replica has moved, run `fusee cluster set-address`. Otherwise correct the setting.",
    ),
    Diagnostic(
        "key-mismatch",
        "An engine lacks the encryption key of its directory or group, or cannot use its key yet.",
        "Give every replica and worker the same key file, and finalize any upgrade.",
    ),
    Diagnostic(
        "telemetry-not-exported",
        "An exporter, a provider or a propagator of OpenTelemetry cannot be loaded.",
        "Install its package, or correct the `OTEL_*` variables.",
    ),
    Diagnostic(
        "large-trace-context",
        "A trace context is too large, so only its `traceparent` is passed on.",
        "Send less baggage.",
        per="engine",
    ),
    Diagnostic(
        "too-many-metrics",
        "There are more limits or queues than the metrics show.",
        "Use keys instead of many names.",
        per="kind",
    ),
    Diagnostic(
        "unusable-schema",
        "A schema that a program has declared is left out of the OpenAPI document.",
        "Correct the fault that the message names.",
    ),
    Diagnostic(
        "no-admin-socket",
        "The engine cannot listen on its socket, so the `fusee` command cannot reach it.",
        "Use a directory with a shorter path, on a file system that supports sockets.",
    ),
    Diagnostic(
        "systemd-not-notified",
        "The engine cannot write to `NOTIFY_SOCKET`.",
        "Check the unit's `Type` and `NotifyAccess`.",
        per="engine",
    ),
    Diagnostic(
        "stored-calls-ignored",
        "A server has left stored calls in this directory, and an engine does not execute them.",
        "Open the directory with `fusee server`, and start a worker.",
    ),
    Diagnostic(
        "lowered-format-level",
        "A new server takes an earlier format level, because its first worker or client reads no"
        " later one.",
        "Upgrade them all, and run `fusee cluster upgrade --finalize`.",
    ),
)
