"""What the Java SDK's options have beyond the schemas: their factories and their documentation."""

from __future__ import annotations

from protocol.model import Field, Scalar

Method = tuple[str, str, str]
"""The head of a method, the keys and values that it sets, and its documentation."""

OPTIONS = {
    "StepOptions": "The options of a step. Without any, it has one attempt and no time limit.",
    "CompletionOptions": "The options of a wait for a completion token.",
    "ChildOptions": "The options of a child.",
    "WorkflowOptions": "The options of a workflow's definition.",
    "Retry": "A retry policy. A call that a crash has interrupted does not count as an attempt.",
    "Limit": "A bound on the attempts of all steps that name it.",
    "RunQueue": "A queue, which bounds the runs that are started in it.",
    "StartOptions": "The options of a client's start.",
    "ResetOptions": "The options of a reset.",
    "RetryRunOptions": "The options for continuing a failed or held run.",
    "ScheduleOptions": "The options of a schedule.",
    "When": "The times of a schedule.",
    "TriggerOptions": "The options of a schedule's extra runs.",
}
FACTORIES: dict[str, tuple[Method, ...]] = {
    "Retry": (
        ("attempts(int count)", '"attempts", count', "Allows so many attempts, with the first."),
        ("unlimited()", '"attempts", Json.NULL', "Allows any number of attempts."),
    ),
    "Limit": (
        (
            "of(String name, int size)",
            '"name", name, "size", size',
            "Lets so many attempts run at a time, or with `withPer` begin in each period.",
        ),
    ),
    "RunQueue": (("of(String name)", '"name", name', "Returns a queue without bounds."),),
    "ResetOptions": (
        ("to(long position)", '"to", position', "Resets to a position of the journal."),
        ("to(String place)", '"to", place', "Takes a text as `fusee runs reset --to` does."),
    ),
    "When": (
        ("cron(String expression)", '"cron", expression', "Has the times of a cron expression."),
        ("every(Duration interval)", '"every", interval', "Has the multiples of an interval."),
        ("at(Instant... times)", '"at", List.of(times)', "Has only these times."),
    ),
}
EXTRA_METHODS: dict[str, tuple[Method, ...]] = {
    "WorkflowOptions": (
        ("withUnlimitedRetention()", '"retention", Json.NULL', "Keeps the runs for ever."),
    ),
}
_NAMED_ARGUMENTS = Field("named_arguments", Scalar.BOOLEAN, True, "", None)
EXTRA_FIELDS = {
    "StartOptions": (
        Field("request_id", Scalar.STRING, True, "", None),
        Field("wait_for_worker", Scalar.BOOLEAN, True, "", None),
        _NAMED_ARGUMENTS,
    ),
    "ScheduleOptions": (_NAMED_ARGUMENTS,),
    "TriggerOptions": (Field("repeat", Scalar.BOOLEAN, True, "", None),),
}
"""The options that are not in the body of a request, or only in that of a backfill."""
TEXTS = {
    "ChildOptions.on_cancel": "By default, the parent stays open until a cancelled child ends.",
    "CompletionOptions.retry": "Retries the function that hands out the token.",
    "CompletionOptions.timeout": "Ends the wait with a `TimedOutException` after this time.",
    "ResetOptions.version": "The version of the new run.",
    "Retry.jitter": "The fraction by which a delay varies. The default is 0.1.",
    "StepOptions.timeout": "Limits each attempt. The SDK then interrupts the function's thread.",
    "WorkflowOptions.queue": "The queue of the runs whose start names none.",
    "WorkflowOptions.version": "The default is 1. A start takes the newest; a run keeps its own.",
    "burst": "How many may begin at once under a rate. The default is 1.",
    "catchup": "How late a run may still start. The default is 365 days.",
    "close_policy": "What happens to the child when its parent ends. By default it is terminated.",
    "concurrency": "How many runs may have a slot.",
    "concurrency_per_key": "How many runs of one key may have a slot.",
    "debounce": "Starts of the ID within this time become one run.",
    "debounce_max": "The longest time for which further starts can delay a debounced run.",
    "delay": "The code begins after this time. A negative delay counts as zero.",
    "ends": "The latest time.",
    "factor": "The factor by which each further delay grows. The default is 2.",
    "fold": "What happens to a time of a cron expression that a change of the clock repeats.",
    "gap": "What happens to a time of a cron expression that a change of the clock skips.",
    "heartbeat": "The longest time between two heartbeats.",
    "initial": "The delay after the first attempt. The default is a second.",
    "jitter": "The longest random delay of a start.",
    "key": "In a step: each key, such as a customer, has permits of its own.",
    "limits": "An attempt begins once it has a permit of each limit.",
    "max": "The longest delay. The default is 100 times the initial one.",
    "max_waiting": "With so many runs waiting, the engine refuses a start.",
    "memo": "Values that the run's description shows.",
    "named_arguments": "The workflow is in Python, and the input's fields are its arguments.",
    "offset": "Shifts the multiples of an interval.",
    "on_cancel": "By default, a cancelled run stays open until the function has returned.",
    "on_conflict": "What happens if the ID has an open run. By default, the start fails.",
    "overlap": "What happens while the last run is open. By default, a schedule skips the time.",
    "pause_on_failure": "A run that fails or times out pauses the schedule.",
    "per": "The period of the rate.",
    "pool": "Sends a {@link RemoteStep} to this pool instead of its own.",
    "at_most_once": "Whether an attempt that may have begun fails instead of being called again.",
    "pool_timeout": "How long an attempt may wait for a step worker of its pool.",
    "priority": "From -1000 to 1000. Higher ones leave the queue first.",
    "queue": "The name of a queue.",
    "queue_key": "The keys of a queue, such as customers, take turns.",
    "queue_timeout": "How long the run may wait in its queue.",
    "rate": "How many runs the queue admits in each period.",
    "read_only": "The step has no effect, so it may begin before its call is durable.",
    "repeat": "A backfill also runs the times that have had a run. A trigger refuses this.",
    "request_id": "A start with the ID and the request ID of an earlier one returns that run.",
    "retention": "How long the engine keeps a run after its end.",
    "retry": "Repeats a failed attempt.",
    "reuse": "What happens if the ID's last run has ended. By default, its effects are final.",
    "search": "Search attributes: strings, numbers, booleans, `Instant`s or lists of strings.",
    "skip": "The times to leave out.",
    "starts": "The earliest time.",
    "timeout": "The run is cancelled after this time, and ends as timed out.",
    "timeout_grace": "How long a run may clean up after its timeout. The default is 30 seconds.",
    "tz": "The time zone of a cron expression. The default is UTC.",
    "version": "The version of the workflow. The default is the newest.",
    "wait_for_worker": "With false, a server stores the start even while no worker is connected.",
    "within": "No attempt begins later than this after the first. The count still applies.",
}
"""The documentation of each option, by its key or by its class and its key."""
