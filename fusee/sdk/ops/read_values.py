"""Record what the code has made of another sender's JSON, so that a replay gets the same (J-17).

Plain JSON may leave out a field that a default factory or a validator fills, as with `uuid4()`.
"""

from contextlib import suppress

from fusee.base.errors import PayloadError
from fusee.record.kinds import ValueRead
from fusee.values.codec.exact import FROZEN_MARK, without_layouts
lazy from fusee.journal.machine import Machine
lazy from fusee.values.codec.payload import Codec


def record_value(machine: Machine, position: int, codec: Codec, sent: bytes, value: object) -> None:
    """Record a value that the code gets for the first time, unless `sent` has all of it."""
    if not codec.has_classes or not machine.rules.records_read_values:
        return
    if machine.history is not None and position <= machine.history.position_last:
        return
    if not machine.rules.stores_newer_values and FROZEN_MARK in sent:
        return  # Its step has stored a `frozendict`, which the run itself would write as a dict.
    # If the value cannot be stored, or would change when it is read again, a replay reads `sent`.
    with suppress(PayloadError):
        data = codec.encode(value)
        # The result of an older run's step may have names that the run itself does not write.
        is_new = data != sent and data != without_layouts(sent)
        if is_new and codec.encode(codec.decode(data)) == data:
            machine.out.append(ValueRead(position, data, machine.now_us))


def payload_to_read(machine: Machine, position: int, sent: bytes) -> bytes:
    """Return the value that `record_value` has recorded for a position, or else `sent`."""
    return sent if machine.history is None else machine.history.values.get(position, sent)
