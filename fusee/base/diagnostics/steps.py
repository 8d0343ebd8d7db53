"""The diagnostics about steps, their limits and the queues of their runs."""

from fusee.base.diagnostics.entry import ALL, HOSTED, PYTHON, Diagnostic

ENTRIES = (
    Diagnostic(
        "failing-step",
        "A step has failed at least three times, and is retried again.",
        "Correct the cause that the message names. The runs then go on by themselves.",
        per="workflow",
        again_s=600,
        languages=ALL,
    ),
    Diagnostic(
        "large-result",
        "The result of a step is large, which slows the log and every replay.",
        "Store it elsewhere, and return a reference.",
        stops="run",
        languages=ALL,
    ),
    Diagnostic(
        "unstorable-result",
        "A step's function has run, but its result cannot be stored, because of its type or its"
        " size. The step fails although its effects have happened.",
        "Change the result as the message says, or register a converter. If the run is held, the"
        " step runs again with the same key after the deploy.",
        stops="run",
        is_strict=True,
        per="workflow",
        again_s=600,
        languages=ALL,
    ),
    Diagnostic(
        "recorded-input-used",
        "An unfinished step runs again with its recorded input, although the code now passes"
        " another. One idempotency key always has one input.",
        "Nothing. If the old input is wrong, reset the run to before the step.",
        languages=ALL,
    ),
    Diagnostic(
        "step-cut-off",
        "A step's function was still running when its engine closed, its run ended or its worker"
        " lost its server.",
        "If its run is open, the step runs again with the same key. To let steps finish, raise"
        " `drain`.",
    ),
    Diagnostic(
        "step-outlives-engine",
        "A step's function ignores the request to stop, and still runs under a limit on a former"
        " primary. Go, Java and Rust also report one that outlives its closed engine.",
        "Make the function stop when it is cancelled.",
    ),
    Diagnostic(
        "step-may-repeat",
        "Steps have finished on a replica or worker that lost their runs, and their outcomes did"
        " not reach the new owner.",
        "Nothing, if the steps use their idempotency keys. They run again.",
        per="reason",
        again_s=60,
    ),
    Diagnostic(
        "timeout-after-commit",
        "A transactional step has committed, but code after the commit has outlasted the step's"
        " timeout.",
        "Give that code a time limit of its own, or move it into another step.",
        languages=PYTHON,
    ),
    Diagnostic(
        "conflicting-limit",
        "Two definitions of one limit have different sizes, and the first applies.",
        "Define the limit once, at the top level of a module.",
        per="limit",
    ),
    Diagnostic(
        "slot-kept",
        "A step still runs 10 s after its run has ended. The run keeps its slot in its queue until"
        " the function returns.",
        "Give the function's calls a timeout. If it hangs, restart the process.",
    ),
    Diagnostic(
        "queue-deadlock",
        "Runs wait for each other's slots in a queue, and none can go on.",
        "Cancel or terminate one of them, or raise the bound of the queue.",
        per="cycle",
        again_s=3_600,
    ),
    Diagnostic(
        "too-many-queues",
        "The code defines more queues than an engine keeps, and the further ones are ignored.",
        "Remove old queues with `fusee queue reset`. Use keys instead of many queues.",
    ),
    Diagnostic(
        "removed-queue",
        "A run needs a queue that was removed, so the queue is created again with a concurrency"
        " of 1.",
        "Define the queue in the code, to set its bounds.",
    ),
    Diagnostic(
        "too-many-rate-keys",
        "Too many keys of rate limits are in use to record them all. After a restart, some keys"
        " start with full buckets.",
        "Use fewer keys, or shorter periods.",
        per="engine",
    ),
    Diagnostic(
        "crash-suspect",
        "A run was working when its process ended or its primary stalled, more than once. It is"
        " held if it proves to be the cause.",
        "Look for a step that exhausts the memory, crashes the interpreter or blocks the process.",
    ),
    Diagnostic(
        "ambiguous-remote-step",
        "Two modules have a step of the same name in the same pool, and a step worker runs its"
        " one function for both.",
        "If they differ, give one of them another pool or name.",
        stops="run",
        is_strict=True,
        per="step",
        languages=PYTHON,
    ),
    Diagnostic(
        "step-handed-back",
        "A process of a pool lacks the code of a step, or cannot read its input. The step waits for"
        " another process, and uses no attempt.",
        "Nothing, during a deploy. If the step keeps waiting, deploy code that reads its input,"
        " or cancel its run.",
        per="step",
    ),
    Diagnostic(
        "step-not-served",
        "A workflow has sent a method or a closure to a pool, and its engine has not been given"
        " that very object. The step waits, because a step worker would use another object.",
        "Pass it to `engine.serve` in every process that runs the workflow. Use `slots=0` where the"
        " process should not run the step.",
        per="step",
        languages=PYTHON,
    ),
    Diagnostic(
        "step-declared-twice",
        "`fusee.step` was applied twice to one function, with different options. It returns the"
        " function itself, so the second options apply to every call.",
        "Declare the function once, and give the other options with `ctx.options`.",
        stops="opening",
        strict_if="the second declaration is at the top level of a module",
        per="function",
        languages=PYTHON,
    ),
    Diagnostic(
        "poll-failed",
        "An engine that serves a pool cannot get or read its steps, and keeps trying.",
        "Follow the message. An engine needs the encryption key to run encrypted steps.",
        per="error",
        again_s=600,
    ),
    Diagnostic(
        "step-workers-lost",
        "Several step workers were lost while they ran one step.",
        "Look for a crash, a lack of memory or a blocked process.",
    ),
    Diagnostic(
        "unreadable-step-report",
        "A heartbeat, a stream item or an outcome of a remote step cannot be encoded or read.",
        "Give step workers and engines the same keys, and send details that are valid JSON.",
    ),
    Diagnostic(
        "hung-step",
        "A step function goes on after it was asked to stop, and keeps its slot. A step worker may"
        " restart itself to end it.",
        "Make the function stop when it is cancelled, and give its calls time limits. In Python,"
        " give a sync step `process=True`, so that Fusee can kill it.",
    ),
    Diagnostic(
        "engine-unreachable",
        "A step worker gets no answer from the HTTP API, and keeps trying.",
        "Check the address, the network and the engine.",
    ),
    Diagnostic(
        "broker-failed",
        "Remote steps wait, because the primary or the server does not take them.",
        "Check the group with `fusee cluster status`.",
        per="error",
        again_s=60,
    ),
    Diagnostic(
        "blocked-event-loop",
        "Code outside a turn, such as an async step, blocks the event loop, and with it the"
        " engine.",
        "Await the call, or make the step synchronous, so that it runs in a thread.",
        per="place",
    ),
    Diagnostic(
        "blocked-program",
        "A program in another language has not answered a turn, and no run can go on meanwhile.",
        "Move long computations to another thread or process.",
        languages=HOSTED,
    ),
    Diagnostic(
        "unused-stub",
        "A test has a stub that no step has called.",
        "Check the stub's name.",
        per="step",
        languages=HOSTED,
    ),
    Diagnostic(
        "waiting-test-step",
        "A test that skips time waits for a step that does not end.",
        "Let the step end, start its step worker, or use a simulation with a stub.",
        per="step",
        languages=("TypeScript",),
    ),
)
