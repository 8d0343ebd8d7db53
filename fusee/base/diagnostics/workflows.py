"""The diagnostics about workflow code, in any language."""

from fusee.base.diagnostics.entry import ALL, HOSTED, PYTHON, Diagnostic

ENTRIES = (
    Diagnostic(
        "unsafe-workflow-code",
        "The source of a workflow calls a step directly, drops the result of `continue_as_new`, or"
        " reads a variable that a step changes. The engine finds that when it opens. A run that has"
        " begun is held only by a deploy that has the mistake.",
        "Correct the line, or end it with `# fusee: ignore[RULE]`.",
        stops="run",
        is_strict=True,
        languages=PYTHON,
    ),
    Diagnostic(
        "clock-in-workflow",
        "Workflow code reads the wall clock, itself or through a helper or a default factory. A"
        " replay would get another time. A time that is only logged does not count.",
        "Use `ctx.now()`, or end the line with `# fusee: ignore[clock]`.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="workflow",
        languages=PYTHON,
    ),
    Diagnostic(
        "random-in-workflow",
        "Workflow code draws a random value or ID, itself or through a helper or a default factory."
        " A replay would get another. A generator with a seed does not count.",
        "Use `ctx.uuid4()` or `ctx.rng`, or a step for a secret. Or end the line with"
        " `# fusee: ignore[randomness]`.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="workflow",
        languages=PYTHON,
    ),
    Diagnostic(
        "effect-in-workflow",
        "Workflow code writes a file, connects or starts a process, and each replay would repeat"
        " that. Logging and imports do not count.",
        "Move the call into a step, or end its line with `# fusee: ignore[io]`.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="workflow",
        languages=PYTHON,
    ),
    Diagnostic(
        "unwatched-calls",
        "Other tools of the process use all the IDs of `sys.monitoring` that Fusee can take. It"
        " cannot see workflow code read the clock or draw a random value.",
        "Remove one of those tools, or rely on `fusee check`.",
        per="process",
        languages=PYTHON,
    ),
    Diagnostic(
        "unawaited-failure",
        "An operation, a task or a callback has failed, and no code has awaited it. The run goes"
        " on as if it had succeeded.",
        "Await it, or catch the error inside the task.",
        stops="run",
        is_strict=True,
        languages=ALL,
    ),
    Diagnostic(
        "unawaited-operation",
        "The code has begun a sleep, a wait or a completion, and never awaits it. The workflow"
        " goes on without its delay or its approval.",
        "Await it, or cancel it.",
        stops="run",
        is_strict=True,
        per="run",
        languages=("Python", "TypeScript", "Rust"),
    ),
    Diagnostic(
        "unfinished-tasks",
        "The workflow has returned before some of its tasks ended. Their further work and their"
        " cleanup would be lost. A task that only sleeps or waits does not count. In Python,"
        " this concerns only a task that awaits a child, or that has not ended 30 s after Fusee"
        " cancelled it.",
        "Await or cancel each task before the workflow returns.",
        stops="run",
        is_strict=True,
        per="run",
        languages=("Python", "Go", "Java", "Rust"),
    ),
    Diagnostic(
        "cancelled-tasks",
        "A run has ended while some of its tasks were still running, and they were cancelled or cut"
        " off.",
        "If a task must finish, put it into a task group or a shield.",
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "abandoned-steps",
        "The workflow has returned without awaiting some steps, and they did not end within 30 s."
        " Their outcomes are not recorded.",
        "Await the steps, or move them into a child with the close policy `abandon`.",
        stops="run",
        is_strict=True,
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "leaked-task",
        "A task caught the exception with which Fusee unloads its run, and went on. Its memory is"
        " leaked.",
        "Re-raise in every `except BaseException` and bare `except` of workflow code.",
        per="workflow",
        languages=PYTHON,
    ),
    Diagnostic(
        "ignored-cancellation",
        "A run or a task was cancelled, but it goes on, returns a result or continues as new.",
        "Clean up, and then pass the error of the cancellation on.",
        stops="run",
        per="run",
        languages=HOSTED,
    ),
    Diagnostic(
        "forgotten-wait",
        "A wait that the code no longer awaits has taken a signal, so the code never sees that"
        " signal.",
        "Cancel a wait when the code stops waiting for it, or keep using the same wait.",
        stops="run",
        is_strict=True,
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "unreadable-signal",
        "No wait or handler can decode a signal as its type. If the run has taken the signal, that"
        " stays unread, and the wait goes on.",
        "Correct the type or the sender. `fusee runs show` prints the reason. If the sender was"
        " wrong, send the signal again.",
        stops="call",
        strict_if="the run is in memory, and waits for the signal when it arrives",
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "unread-signals",
        "A run has ended with signals that it never read.",
        "Nothing, if they were late or repeated. Otherwise check their names, and read them"
        " before the workflow returns.",
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "signal-handler-failed",
        "The handler of a signal has raised an error. The signal counts as read, and the run goes"
        " on without its effect.",
        "Correct the handler, or catch the error in it.",
        stops="run",
        strict_if="the error is a mistake of the code, such as a `NameError`, or follows the"
        " failure of a step or a child",
        languages=ALL,
    ),
    Diagnostic(
        "late-signal-handler",
        "A handler gets a signal only after the workflow has returned, so the result lacks the"
        " signal's effect.",
        "A new handler gets buffered signals, such as that of a start, only once the code waits."
        " Follow its registration with a sleep of zero length, and wait for running handlers before"
        " the workflow returns.",
        stops="run",
        is_strict=True,
        per="run",
        languages=HOSTED,
    ),
    Diagnostic(
        "untyped-input",
        "A handler that is registered under a plain name gets a value that its annotation does"
        " not allow.",
        "Register it with a typed `fusee.Signal` or `fusee.Update`, so that Fusee checks and"
        " converts values.",
        is_strict=True,
        stops="call",
        per="workflow",
        languages=PYTHON,
    ),
    Diagnostic(
        "handlers-at-continue",
        "The code chose the input of the next run while handlers were running, so the next run"
        " lacks what they still change.",
        "Defer updates, and wait until no handler runs. Then continue as new.",
        stops="run",
        is_strict=True,
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "work-after-continue",
        "The code has chosen the input of the next run, but then goes on or takes a signal. The"
        " next run lacks that work.",
        "Make the call that continues as new the workflow's last, and return its value.",
        stops="run",
        is_strict=True,
        per="run",
        languages=("Python", "TypeScript"),
    ),
    Diagnostic(
        "withheld-signal",
        "The code waits for a signal after it has asked to continue as new. The signal is left to"
        " the next run.",
        "Wait for signals before that call, and cancel the tasks that read them.",
        per="run",
        languages=PYTHON,
    ),
    Diagnostic(
        "ignored-option",
        "A step has an option that applies only to children, or a child has one that applies only"
        " to steps. In TypeScript, a step that is a closure has a pool.",
        "Remove the option, or move it to the call that the message names.",
        stops="run",
        is_strict=True,
        per="workflow",
        languages=("Python", "TypeScript"),
    ),
    Diagnostic(
        "large-arguments",
        "The arguments of a step are near the size at which the call fails.",
        "Shorten or summarize a history that grows, or store it elsewhere and pass a reference.",
        stops="run",
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "large-journal",
        "A run has used a large share of the operations or bytes that its journal may have. At"
        " the limit it is held.",
        "Let its loop continue as new.",
        stops="run",
        languages=ALL,
    ),
    Diagnostic(
        "slow-turn",
        "One turn of workflow code has blocked the engine for too long. The run is held if that"
        " keeps happening.",
        "Move the slow work into a step.",
        languages=("Python", "Go", "Java", "Rust"),
    ),
    Diagnostic(
        "old-clock",
        "A run read the time before an operator corrected it, and keeps its wrong clock.",
        "Continue it as a new run, or end it and start it again.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "child-not-started",
        "A run has ended, and a child that it had called could not be started.",
        "Await the start of the child before the workflow returns.",
        stops="run",
        is_strict=True,
        languages=ALL,
    ),
    Diagnostic(
        "lossy-value",
        "The stored copy of a value differs from it: a field is gone, or the copy has another"
        " variant or behaviour. The code that receives the value would get the copy.",
        "Change the type as the message says, or exclude the field explicitly.",
        stops="run",
        is_strict=True,
        per="type and field",
        languages=ALL,
    ),
    Diagnostic(
        "lost-class",
        "No type is declared for a value, so its stored copy has all its data, but is a plain"
        " tuple, list or map. In Go, it also reports a time that keeps its offset, but not its"
        " `Location`, and a string that is cut within a UTF-8 character.",
        "Nothing, if the receiver needs only the data. Otherwise declare the value's class.",
        stops="run",
        languages=("Python", "Go", "Java"),
        per="type",
    ),
    Diagnostic(
        "inexact-error-copy",
        "The recorded copy of an error lacks a field of the original, or answers a test"
        " differently. Workflow code always gets the copy.",
        "Register the error's type, or give it fields that can be stored.",
        stops="run",
        strict_if="workflow code reads that field, or makes that test",
        per="workflow",
        languages=("TypeScript", "Go", "Java"),
    ),
    Diagnostic(
        "unobserved-failure",
        "A run has failed, and no caller or parent waits for its result.",
        "Look at the error with `fusee runs show`. Correct its cause, and retry or dismiss the"
        " run.",
        languages=ALL,
    ),
    Diagnostic(
        "run-held",
        "A run cannot go on with the present code or settings. It has not failed, and keeps its"
        " progress.",
        "See [Fixing runs](fixing-runs.md) for the reason that the message names.",
        per="hold",
        lines_max=20,
        last_line="If more runs are held, `fusee runs list --status held` lists them",
        languages=ALL,
    ),
)

REPLAYS = (
    Diagnostic(
        "changed-by-deploy",
        "On replay, the code passes another input to a call than an earlier build has recorded."
        " The call keeps its recorded input and outcome.",
        "Nothing, if the deploy was meant to change that input. Check that open runs may go on"
        " with the old value in their recorded calls, and the new one in their later calls.",
        stops="run",
        is_of_replay=True,
        per="step and build",
        languages=ALL,
    ),
    Diagnostic(
        "changed-loop",
        "A loop goes on, but on replay its recorded calls get other items, or another size of a"
        " page. It may skip or repeat work. The engine judges that from the inputs alone.",
        "Keep the old value for open runs with a patch. If the change is harmless, accept it with"
        " `fusee runs retry ID --accept-inputs` or the setting `accept_inputs_for`.",
        stops="run",
        is_strict=True,
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "changed-input",
        "On replay, the code passes another input to a call than the journal has. Either a second"
        " replay passes yet another, or no known deploy explains the change. The call keeps its"
        " recorded input and outcome.",
        "Take the value from a step or from the context. Nothing, if only the configuration has"
        " changed, and the run may go on with the new value.",
        stops="run",
        strict_if="a second replay passes yet another input",
        is_of_replay=True,
        per="run",
        last_line="The log leaves out further such runs this hour; `fusee replay` lists all",
        languages=ALL,
    ),
    Diagnostic(
        "moved-input",
        "On replay, a recorded input has moved to another call of the same name, which gets the"
        " wrong outcome. The run is older than format level 6, or `check_inputs` is off.",
        "Give the calls a fixed order, for example with `sorted`, and check the run's effects.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="run",
        last_line="The log leaves out further such runs this hour; `fusee replay` lists all",
        languages=ALL,
    ),
    Diagnostic(
        "renamed-parameter",
        "A run was started with an argument that its workflow no longer has, and a parameter"
        " takes its default instead.",
        "Keep the old name until such runs have ended, or give the workflow a new version.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="run",
        languages=PYTHON,
    ),
    Diagnostic(
        "likely-rename",
        "A stored value has a key that its type lacks, and lacks a field that its type has. A"
        " deploy may have renamed the field.",
        "Keep the old name, or an alias for it, until such runs have ended.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="workflow",
        languages=("Python", "Go", "Java", "Rust"),
    ),
    Diagnostic(
        "lost-error-class",
        "A run first saw an error as a class that another build has moved, renamed or removed, or"
        " whose fields no longer fit. Its replay would get another class, and might take another"
        " branch.",
        "Restore the class, or map its old name to the new class: with `fusee.alias_error` in"
        " Python, and by registering it under that name in other languages. If no code tells that"
        ' class from others, give this code the action "warn".',
        stops="run",
        is_strict=True,
        default="error",
        is_of_replay=True,
        per="workflow",
        languages=("Python", "TypeScript", "Go", "Java"),
    ),
    Diagnostic(
        "unreadable-input",
        "A pending step, or a run that has not begun, cannot decode an input that an earlier build"
        " has accepted. Unless this is an error, that step or run fails for good.",
        "Roll back, or let the type or the schema accept the old value too.",
        stops="run",
        is_strict=True,
        default="error",
        is_of_replay=True,
        per="run",
        languages=HOSTED,
    ),
    Diagnostic(
        "missing-error-class",
        "A recorded error has a class that the code seems to have lost. That is not proven, for"
        " example because a build is unknown, or because the run started below format level 7.",
        "If a deploy has moved the class, map its old name as for `lost-error-class`, and check"
        " which branch the run has taken. Otherwise import the class with the workflow.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="workflow",
        languages=("Python", "TypeScript", "Go", "Java"),
    ),
    Diagnostic(
        "hook-fails-on-read",
        "A `__post_init__` or `__attrs_post_init__` has raised while a stored value was read. The"
        " code gets the value as it was stored.",
        "Move what depends on files, the clock or the network into a step or a class method.",
        stops="run",
        per="class",
        languages=PYTHON,
    ),
    Diagnostic(
        "varying-default",
        "A stored value lacks a field whose default differs each time, so each replay gives the"
        " code another value.",
        "Use a constant default, and fill the field from the context or a step.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="field",
        languages=PYTHON,
    ),
    Diagnostic(
        "ambiguous-value",
        "After a change of its type, a stored value may be read as another member of a union than"
        " the one that was written.",
        "Keep the earlier type until such runs have ended, or give the members a tag.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="value",
        languages=PYTHON,
    ),
    Diagnostic(
        "split-patch",
        "A run took the old branch of a patch at one place, and takes the new branch at another.",
        "Ask about the patch once, and keep the answer in a variable. Check this run.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "handler-fails-on-replay",
        "The handler of a signal raises an error on replay. If it did not when the signal"
        " arrived, changed code has lost the signal's effect.",
        "Look for the same error in the earlier log. If there is none, correct the handler, and"
        " reset the run if it has gone on.",
        stops="run",
        strict_if="the error is a mistake of the code, such as a `NameError`",
        is_of_replay=True,
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "update-differs-on-replay",
        "On replay, the handler of an update succeeds although its caller was told that it"
        " failed, or the reverse.",
        "Restore the handler's earlier behaviour for open runs with a patch, and check the state"
        " of this run.",
        stops="run",
        is_strict=True,
        is_of_replay=True,
        per="run",
        languages=ALL,
    ),
    Diagnostic(
        "repeated-update",
        "An earlier release has recorded one update several times. The unfinished steps of the"
        " repetitions do not run.",
        "Check the effects of the finished ones with `fusee runs show --journal`.",
        stops="run",
        is_of_replay=True,
        per="run",
        languages=PYTHON,
    ),
    Diagnostic(
        "guessed-items",
        "Changed code writes other stream items before its wait, and Fusee cannot tell which of"
        " them are new.",
        "Check the stream for repeated or missing items. To avoid this, give the changed workflow"
        " a new version.",
        stops="run",
        is_strict=True,
        languages=ALL,
    ),
)
