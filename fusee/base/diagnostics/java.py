"""The diagnostics that the Java SDK has besides those of all languages."""

from fusee.base.diagnostics.entry import Diagnostic

ENTRIES = (
    Diagnostic(
        "caught-eviction",
        "Java workflow code keeps catching the `Error` with which the SDK unloads its run. Its"
        " thread is lost.",
        "Catch `Exception` instead of `Throwable` or `Error`.",
        languages=("Java",),
    ),
    Diagnostic(
        "forks-of-failed-update",
        "The Java handler of an update has failed, and tasks that it has forked go on.",
        "Cancel the tasks in a `finally` block, or wait for them with `ctx.all`.",
        stops="run",
        per="workflow",
        languages=("Java",),
    ),
)
