"""The engine's side of each journaled operation.

`HANDLERS` maps every `OpKind` to its `OpHandler`. The rest of the engine asks the handler instead
of testing the kind. `message` and `continue_as_new` append records of two runs atomically.
"""

from fusee.engine.ops.child import ChildHandler, QueuedMessageHandler
from fusee.engine.ops.completion import CompletionHandler
from fusee.engine.ops.handler import OpHandler
from fusee.engine.ops.immediate import ImmediateHandler
from fusee.engine.ops.sleep import SleepHandler
from fusee.engine.ops.step import StepHandler
from fusee.engine.ops.wait import WaitHandler
from fusee.record.kinds import OpKind

HANDLERS: dict[OpKind, OpHandler] = {
    OpKind.STEP: StepHandler(),
    OpKind.SLEEP: SleepHandler(),
    OpKind.WAIT: WaitHandler(),
    OpKind.NOW: ImmediateHandler(),
    OpKind.RANDOM: ImmediateHandler(),
    OpKind.UUID: ImmediateHandler(),
    OpKind.MESSAGE: ImmediateHandler(),
    OpKind.SEARCH: ImmediateHandler(),
    OpKind.SCHEDULE_PLAN: ImmediateHandler(),
    OpKind.SCHEDULE_EVENT: ImmediateHandler(),
    OpKind.CHILD: ChildHandler(),
    OpKind.SEND: QueuedMessageHandler(),
    OpKind.CANCEL: QueuedMessageHandler(),
    OpKind.UPDATE: ImmediateHandler(),  # Never pending: the run's own code completes it.
    OpKind.COMPLETION: CompletionHandler(),
}
