"""An attempt on a step worker, with what a step process needs of it."""

from collections.abc import Callable
from typing import Any

from fusee.api.run_options import encode_headers
from fusee.api.step_documents import payload_in
from fusee.step_worker.arguments import decode_arguments
from fusee.step_worker.job import Job
lazy from fusee.sdk.step import StepSpec


class WorkerJob(Job):
    """An attempt that a `StepWorker` has taken. It is also a `ProcessStep`."""

    spec: StepSpec
    """Set before a step process gets it."""
    is_over = False
    """Whether the broker has said that no run wants its outcome."""
    is_counted = True
    """Whether polls ask for one attempt less for its sake. A short extra one is not counted."""
    took_ns = 0
    """For how long its function has run; 0 in a step process, whose steps are never prefetched."""

    def apply(self, function: Callable[..., Any]) -> Any:
        """See `ProcessStep.apply`."""
        args, kwargs = decode_arguments(self.call, self.spec)
        return function(*args, **kwargs)

    def process_fields(self) -> tuple[bytes, float | None, str, bytes]:
        """See `ProcessStep.process_fields`."""
        call = self.call
        return payload_in(call.details), call.heartbeat, call.step, encode_headers(call.headers)
