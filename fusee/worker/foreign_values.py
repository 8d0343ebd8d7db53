"""Make the values of a message readable in a fleet of another language (FL-11).

Python and TypeScript tag the values that JSON lacks. Between a Python worker and a host, those
become plain JSON before they are recorded, so a replay needs no knowledge of their sender.
"""

from msgspec.structs import replace

from fusee.api.plain_values import plain_if_tagged
from fusee.engine.outbox.messages import AnyMessage, ChildResult, Receipt, SendSignal, StartChild
from fusee.record.kinds import Completed, Outcome


def plain_message(message: AnyMessage) -> AnyMessage:
    """Return a message without tags in its input, its signal or its result."""
    if isinstance(message, StartChild):
        call = replace(message.call, input=plain_if_tagged(message.call.input))
        return replace(message, call=call)
    if isinstance(message, SendSignal):
        return replace(message, payload=plain_if_tagged(message.payload))
    if isinstance(message, ChildResult):
        return replace(message, outcome=_plain_outcome(message.outcome))
    return message


def plain_receipt(receipt: Receipt) -> Receipt:
    """Return a receipt without tags in the result of a run that had already ended."""
    return replace(receipt, outcome=_plain_outcome(receipt.outcome))


def _plain_outcome(outcome: Completed | None) -> Completed | None:
    if outcome is None or outcome.outcome != Outcome.VALUE:
        return outcome
    return replace(outcome, payload=plain_if_tagged(outcome.payload))
