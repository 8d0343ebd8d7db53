"""Run the attempts of pools in the program, for a host that is a step worker or serves pools."""

from msgspec import Raw

from fusee.api.step_documents import GIVEN_BACK
from fusee.base.declined import StepDeclined
from fusee.base.errors import FuseeError, PayloadError, StepCancelled
from fusee.base.names import check_name
from fusee.host.attempts import Attempts, value_of
from fusee.host.messages import outgoing
from fusee.host.messages.terms import NO_VALUE
from fusee.step_worker.job import Job, outcome_of, raised, returned, unrecorded
from fusee.step_worker.serving import RunForeign, Serving
lazy from fusee.host.codecs import Codecs
lazy from fusee.host.messages.incoming import Serve


def serving_of(message: Serve, run: RunForeign) -> Serving:
    """Return what a program asks its engine to serve. Raises `ValueError`."""
    steps = {check_name(name, what="step name"): run for name in message.steps}
    return Serving(tuple(message.pools), steps, message.slots)


async def run_in_program(attempts: Attempts, job: Job) -> bytes:
    """Send an attempt to the program, and return its outcome. Call it on the loop of the pipe."""
    codecs = attempts.codecs
    try:
        finish = await attempts.run_remote(job, _message_of(job, codecs))
    except FuseeError as error:  # Its input cannot be read, or a heartbeat was refused.
        return outcome_of(job, error=error)
    if finish is None or finish.expired:
        return GIVEN_BACK
    if finish.stopped:
        job.saw_stop = job.is_stop_requested or job.is_closing
        text = f"step '{job.name}' was cancelled while it ran"
        return outcome_of(job, error=StepCancelled(text, not job.saw_stop))
    # After the drain, the program cannot tell whether the stop has cut its function short.
    job.saw_stop |= finish.partial or (job.is_closing and job.is_stop_requested)
    if finish.undecodable and finish.error is not None:
        return outcome_of(job, error=StepDeclined(finish.error.message))
    try:
        return returned(job, codecs.value.encode(value_of(finish, codecs, job.name)))
    except PayloadError as error:
        return unrecorded(job, error)
    except Exception as error:
        return raised(job, error.with_traceback(None), is_final=finish.non_retryable)


def _message_of(job: Job, codecs: Codecs) -> outgoing.Attempt:
    call = job.call
    return outgoing.Attempt(
        *(0, 0, 0, call.step, call.key, call.attempt),
        input=codecs.value.decode(bytes(call.arguments or call.input)),
        details=Raw(codecs.report(bytes(call.details))) if call.details else NO_VALUE,
        timeout=call.timeout,
        headers=call.headers,
        trace=call.trace,
        pool=call.pool,
        hosted=call.hosted,
        workflow=call.workflow,
    )
