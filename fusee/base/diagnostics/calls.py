"""The diagnostics about clients' calls, messages between runs, and schedules."""

from fusee.base.diagnostics.entry import ALL, PYTHON, Diagnostic

ENTRIES = (
    Diagnostic(
        "large-payload",
        "The input of a start, a signal or an update is large, which slows the log and every"
        " replay.",
        "Store it elsewhere, and pass a reference.",
        stops="call",
    ),
    Diagnostic(
        "start-input-differs",
        "A start has found an existing run with another input. The new input is ignored.",
        "Give different work different workflow IDs, or send the new data as a signal. If your code"
        " reads `input_differs` of the start's answer, ignore this code.",
        stops="call",
        strict_if="the start repeats the request ID of that run",
    ),
    Diagnostic(
        "nan-text",
        'An HTTP client, the command line or the UI has sent the text "NaN" for a `float`. NaN'
        " passes every range check, so the engine refuses the call.",
        'Send a number. If your workflows expect NaN, give this code the action "ignore".',
        stops="call",
        default="error",
        per="argument or message",
        again_s=600,
        languages=PYTHON,
    ),
    Diagnostic(
        "signal-id-reused",
        "A signal has the ID of an earlier one, but another name or value. It is dropped.",
        "Give each signal an ID of its own.",
        stops="call",
        is_strict=True,
    ),
    Diagnostic(
        "update-id-reused",
        "An update has the ID of an earlier one, but another name or value. Its caller gets the"
        " result of the first.",
        "Give each update an ID of its own.",
        stops="call",
        is_strict=True,
    ),
    Diagnostic(
        "unchecked-queue",
        "No engine has reported its queues yet, so a start in a queue is accepted without a check"
        " of its name.",
        "Start a worker that defines the queue. The run waits until then.",
        stops="call",
        per="queue",
    ),
    Diagnostic(
        "late-debounce",
        "A debounced start waits behind a delayed run that cannot take its input.",
        "Terminate that run to go on now. If it is a child, start it with a debounce instead of a"
        " delay.",
    ),
    Diagnostic(
        "unordered-versions",
        "Fusee cannot tell from their names which version of a workflow is the newest.",
        "Name the version in each start, or give the versions names that have an order.",
        stops="call",
        is_strict=True,
        per="versions",
    ),
    Diagnostic(
        "incomplete-bulk-call",
        "Runs start or continue as new faster than a bulk call can list them, so the call may"
        " miss some.",
        "Repeat the call, with the same ID if it is a signal.",
        stops="call",
        is_strict=True,
    ),
    Diagnostic(
        "dropped-reason",
        "A client without the key has taken an action, and its reason could not be encrypted. The"
        " action has no reason.",
        "Give the client the key.",
    ),
    Diagnostic(
        "undelivered-message",
        "A message from one run to another has not been delivered yet. Fusee tries again.",
        "Correct the cause that the message names, if it lasts.",
        per="engine",
        again_s=60,
    ),
    Diagnostic(
        "unawaited-child",
        "The workflow has returned while a child was still running. The end of the parent would"
        " terminate that child, and its remaining work would be lost.",
        "Await or cancel the child, or name its close policy. The child of a held run goes on, so"
        " you can also retry the parent when the child has ended.",
        stops="run",
        is_strict=True,
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "stored-call-waits",
        "A server has stored a start or a signal that no worker can execute yet.",
        "Start a worker that has the workflow. `fusee calls list` shows the calls and why they"
        " wait.",
    ),
    Diagnostic(
        "stored-call-refused",
        "A worker has refused a start or a signal that its server had stored.",
        "Correct the cause, and repeat the call with `fusee calls retry`.",
    ),
    Diagnostic(
        "schedule-skipped",
        "A schedule has skipped some of its times.",
        "See the reason in the message, and backfill the times that need a run.",
    ),
    Diagnostic(
        "schedule-run-failed",
        "A run that a schedule started has failed or timed out.",
        "Look at the run with `fusee runs show`. If the schedule is paused, resume it afterwards.",
    ),
    Diagnostic(
        "schedule-without-code",
        "The deploy check has found a schedule whose workflow or version this build lacks.",
        "Delete the schedule if the job is gone. Otherwise register the workflow.",
        per="schedule",
    ),
    Diagnostic(
        "schedule-ignores-run",
        "A run of a schedule was retried or reset, but the schedule could not be told. Its"
        " overlap policy ignores the run.",
        "Pause the schedule until that run has ended, if they must not overlap.",
    ),
    Diagnostic(
        "inexact-backfill",
        "A backfill has old times for which the schedule no longer knows whether they had a run."
        " Unless the schedule refuses the backfill, it skips them.",
        "Check those times, and backfill the missing ones with the option `repeat`.",
        stops="call",
        is_strict=True,
    ),
    Diagnostic(
        "schedule-backlog",
        "While a restored directory is paused, so many definitions of a schedule wait that a"
        " crash could lose the newest.",
        "After `fusee backup resume`, put the schedule again.",
    ),
)
