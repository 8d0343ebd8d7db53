"""The diagnostics about the application's database, and about agents."""

from fusee.base.diagnostics.entry import PYTHON, Diagnostic

ENTRIES = (
    Diagnostic(
        "write-outside-transaction",
        "A transactional step writes in a way that does not commit with the step. That write may"
        " be lost, or may happen more than once.",
        "Write only through the session or the alias that the step was given.",
        stops="run",
        is_strict=True,
        per="step",
        languages=PYTHON,
    ),
    Diagnostic(
        "stored-result-of-other-run",
        "After a restore, a transactional step returns a stored result that may belong to another"
        " start or message. Its function was not called.",
        "Check whether its work is missing. Give each start a `request_id`.",
        stops="run",
        is_strict=True,
        languages=PYTHON,
    ),
    Diagnostic(
        "write-repeated-after-restore",
        "After a restore, a transactional step is called although an equal call has committed"
        " before.",
        "Check whether its writes were applied twice. Give repeated starts one `request_id`.",
        stops="run",
        is_strict=True,
        languages=PYTHON,
    ),
    Diagnostic(
        "transaction-retries",
        "A transactional step has tried many transactions without a commit, and goes on.",
        "Correct the conflict or the outage that the message names.",
        languages=PYTHON,
    ),
    Diagnostic(
        "outbox-row-late",
        "The relay has found a row of the outbox late, so later rows may have overtaken it.",
        "Check that row's run, if the order matters.",
        languages=PYTHON,
    ),
    Diagnostic(
        "outbox-row-not-encrypted",
        "The relay has a key, but a row of the outbox is not encrypted.",
        "Give the key to the `Database` that writes the rows.",
        per="engine",
        languages=PYTHON,
    ),
    Diagnostic(
        "outbox-delivery-failed",
        "The relay could not deliver a row, or could not reach its database. It tries again.",
        "Correct the cause that the message names, if it lasts.",
        languages=PYTHON,
    ),
    Diagnostic(
        "outbox-backlog",
        "So many rows of the outbox wait that later rows wait for them too.",
        "Deliver or delete the rows that fail.",
        languages=PYTHON,
    ),
    Diagnostic(
        "outbox-without-relay",
        "This process does not deliver the rows of the outbox.",
        "Create the outbox's tables, or name the database with `--relay`.",
        per="reason",
        languages=PYTHON,
    ),
    Diagnostic(
        "relay-isolation-level",
        "A listener of the application fixes the isolation level, so the relay may cause"
        " serialization failures.",
        "Give the relay an engine without that listener.",
        languages=PYTHON,
    ),
    Diagnostic(
        "untested-framework",
        "The installed release of an agent framework is newer than the one that Fusee was tested"
        " with.",
        "Check your open runs with `fusee replay` before you deploy it.",
        stops="opening",
        per="framework",
        languages=PYTHON,
    ),
    Diagnostic(
        "graph-changed",
        "A deploy has changed a LangGraph graph's edges or middleware while its nodes were half"
        " done, so that later nodes could run twice. Or its new type refuses the stored state.",
        "Roll back, and release the change as a new version of the workflow.",
        stops="run",
        is_strict=True,
        default="error",
        per="run",
        languages=PYTHON,
    ),
    Diagnostic(
        "graph-node-missing",
        "A LangGraph graph must go on at a node that a deploy has removed or renamed. LangGraph"
        " would skip that work, and might end the graph early.",
        "Roll back, and keep the node until the open runs have passed it. To let them go on without"
        ' it, give this code the action "warn".',
        stops="run",
        is_strict=True,
        default="error",
        per="run",
        languages=PYTHON,
    ),
    Diagnostic(
        "agent-change-lost",
        "A tool has changed an object that the journal does not record, so the change is lost"
        " after a restart.",
        "Return the state from the tool. For a cache, give this code the action `warn`.",
        stops="run",
        is_strict=True,
        per="change",
        languages=PYTHON,
    ),
    Diagnostic(
        "agent-differs",
        "A tool or a hook behaves differently in a durable agent than in a plain one.",
        "Follow the advice in the message.",
        stops="run",
        is_strict=True,
        per="difference",
        languages=PYTHON,
    ),
    Diagnostic(
        "agent-usage-incomplete",
        "The usage that an agent reports lacks some requests.",
        "Run nested agents in workflow code. If the provider reports no usage for streams, leave"
        " out `tokens=`.",
        per="step",
        languages=PYTHON,
    ),
)
