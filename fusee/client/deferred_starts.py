"""What stored starts and the starts in an outbox table have in common.

Both are *deferred*: they are acknowledged before an engine executes them. So their senders check
what they can (SQ-6), and the starts of one lane of a queue are executed one by one (SQ-7).
"""

from collections.abc import Collection

from fusee.base.errors import PayloadTooLarge, UnknownQueue
from fusee.base.language import worded
from fusee.base.limits import DEBOUNCED_INPUT_BYTES_MAX
from fusee.base.logging import logger
from fusee.engine.commands.start import unknown_queue
lazy from fusee.api.requests import StartRequest
lazy from fusee.sdk import queues as sdk_queues

LOGGER = logger("fusee")
_SIMILARITY = 0.8
"""From here on, a name counts as a misspelling of another."""
_LANE_ERRORS = ("Overloaded", "StorageFull", "UnknownQueue", "UpgradeRequired")
_OUTAGES = ("NoQuorum", "NotPrimary", "OutcomeUnknown", "TimeoutError")


def check_debounce(request: StartRequest) -> None:
    """Raise the error with which an engine would refuse a debounced start."""
    if request.options is None or not request.options.debounce_us:
        return
    if request.message is not None:
        raise ValueError("a start with a signal or an update cannot be debounced")
    if (size_bytes := len(request.input)) > DEBOUNCED_INPUT_BYTES_MAX:
        text = (
            f"the input of a debounced start has {size_bytes:,} bytes, and the limit is"
            f" {DEBOUNCED_INPUT_BYTES_MAX:,}; store the data elsewhere, and pass a reference"
        )
        raise PayloadTooLarge(text, size_bytes, DEBOUNCED_INPUT_BYTES_MAX)


def undefined_queue(request: StartRequest) -> str:
    """Return the name of a start's queue, or "" if it has none or this process has defined it."""
    queue = None if request.options is None else request.options.queue
    if queue is None:
        return ""
    return "" if queue.name in sdk_queues.DEFINED_NAMES else queue.name


def check_queue(name: str, known: Collection[str] | None) -> None:
    """Check a name that this process has not defined. Raises `UnknownQueue`.

    `known` has the engine's queues, and is None if no engine has reported them. The name may then
    be one that only the workers define, so it is refused only if it resembles a defined one.
    """
    if known is not None:
        if name not in known:
            raise unknown_queue(name, known)
        return
    from difflib import get_close_matches

    defined = list(sdk_queues.DEFINED_NAMES)
    if get_close_matches(name.lower(), [one.lower() for one in defined], 1, _SIMILARITY):
        error = unknown_queue(name, defined)
        advice = worded("pass its fusee.Queue instead of its name", "list it here too")
        raise type(error)(f"{error}. If they have it, {advice}")
    LOGGER.diagnose_or_refuse(
        "unchecked-queue",
        "no engine has reported its queues yet, so a start in queue %r is accepted unchecked."
        " It waits until that queue exists",
        name,
        subject=name,
        error=UnknownQueue,
    )


def lane_of(request: StartRequest) -> str:
    """Describe the lane that a start joins at once, or return "" if it joins none."""
    options = request.options
    if options is None or options.queue is None or options.delay_us or options.debounce_us:
        return ""
    queue = options.queue
    return f"{queue.name or request.workflow}, key {queue.key:x}, priority {queue.priority}"


def holds_lane(error: str) -> bool:
    """Return whether later starts of a lane wait for one whose last attempt had this error, or "".

    They do not if the error is the start's own, such as missing code, because it may never pass.
    """
    return error.partition(":")[0] in ("", *_LANE_ERRORS, *_OUTAGES)
