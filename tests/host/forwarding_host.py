"""A host in which a test can play a deposed primary at an exact moment.

The message `stray` forwards the outcome of the first step of the run whose ID is its `site`. With
`run` 0 that is the value "forwarded", and otherwise a failure that is retried at once.
"""

from fusee.engine.steps.outcome_transfer import accept, pending_attempts
from fusee.host.runs import Runs
from fusee.host.session import serve
from fusee.values.failure.encode import encode_failure
from fusee.wire.calls import NextAttempt, StepOutcome


def forward(_runs, core, message):
    step = pending_attempts(core.table.find(message.site, 1), [1])[1]
    failure = StepOutcome(step, True, encode_failure(ValueError("failed")), NextAttempt(0, 0))
    accept(core, [failure if message.run else StepOutcome(step, False, b'"forwarded"')])


if __name__ == "__main__":
    Runs.hold_stray = forward
    serve()
