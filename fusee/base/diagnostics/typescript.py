"""The diagnostics that the TypeScript SDK has besides those of all languages."""

from fusee.base.diagnostics.entry import Diagnostic

ENTRIES = (
    Diagnostic(
        "second-wait",
        "TypeScript or Java code waits for a signal while an earlier wait for it is pending. The"
        " earlier wait takes the next value, which is lost if that wait has lost a race.",
        "Nothing, if the code reads both waits. Otherwise use `ctx.race` or a timeout, or cancel"
        " the earlier wait.",
        stops="run",
        strict_if="the loser of a race has taken a signal that Java code awaits",
        per="workflow",
        languages=("TypeScript", "Java"),
    ),
    Diagnostic(
        "stuck-run",
        "TypeScript workflow code waits for a promise that `ctx` has not returned, and no event"
        " can wake it.",
        "Move a request into a step. Replace a shared limiter with `ctx.map` or a step's limits.",
        stops="run",
        is_strict=True,
        per="workflow",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "cleanup-before-step",
        "The function of a cancelled TypeScript step has succeeded after its run began to clean"
        " up. The cleanup may have come before the effect that it should undo.",
        "Put the step into `ctx.shield`, or let it throw when `s.signal` aborts.",
        per="step",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "discarded-shield-result",
        "A cancellation has come during a `ctx.shield` of a TypeScript workflow, which therefore"
        " throws in place of its result.",
        "Give the workflow `stopOnCancel: true`, or assign the result inside the shield.",
        stops="run",
        per="workflow",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "inherited-scope",
        "A job of a TypeScript workflow seems to run in the race or the shield of another job, as"
        " it does in some queues and limiters. The wrong cancellation then applies to it.",
        "Use `ctx.map`, or wrap each job in `AsyncResource.bind`.",
        stops="run",
        per="workflow",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "race-cancels-child",
        "A `ctx.race` of a TypeScript workflow cancels a child whose result no branch awaits.",
        "If the child must go on, start it before the race.",
        stops="run",
        per="workflow",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "varying-schema",
        "A schema of a TypeScript workflow gives two results for one value, so a replay gets"
        " another value.",
        "Let the sender give that field, or draw it in the workflow, as with `ctx.uuid()`.",
        stops="run",
        is_strict=True,
        per="workflow",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "repeated-transform",
        "The schema of a TypeScript workflow changes its own result, and the next run applies it"
        " to the input of `ctx.continueAsNew`.",
        "Pass the value as a caller would, or move the transform into the code.",
        stops="run",
        is_strict=True,
        per="workflow",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "unrecorded-predicate-time",
        "A predicate of a TypeScript workflow calls `ctx.now()` in a run below format level 6,"
        " which does not record that time. A replay gets a later one.",
        "Give the condition a timeout instead.",
        stops="run",
        is_strict=True,
        per="workflow",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "uninherited-async-context",
        "A TypeScript program opens its engine while an `AsyncLocalStorage` has a value, which"
        " its workflows and steps do not see.",
        "Pass `inheritAsyncContext: true` if they need that value, and otherwise `false`.",
        stops="opening",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "unknown-option",
        "A TypeScript call has an option that it does not know, beside one that it knows. As an"
        " error, it refuses the engines that the process opens afterwards.",
        "Correct the option's name, or leave it out.",
        stops="opening",
        is_strict=True,
        per="call and option",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "invalid-hold-on",
        "The option `holdOn` of a TypeScript workflow is not a list of classes, so any error of"
        " the workflow holds its run.",
        "Look for a circular import that leaves a class undefined.",
        stops="opening",
        is_strict=True,
        per="definition",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "replaced-error-class",
        "`registerError` has replaced a class with one of the same name and another shape."
        " `instanceof` treats both as one class.",
        "Nothing, if its module was reloaded. Otherwise register one under another name.",
        stops="opening",
        per="class",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "step-thread-died",
        "A thread for TypeScript steps has died of an error that an earlier step left behind.",
        "Let each step await its timers and promises.",
        languages=("TypeScript",),
    ),
    Diagnostic(
        "test-cannot-skip",
        "A TypeScript test waits for an update or a stream, and `TestEngine` skips no time,"
        " because the test may be busy.",
        "Call `engine.skip` before you await the call, or use `simulate`.",
        per="call",
        languages=("TypeScript",),
    ),
)
