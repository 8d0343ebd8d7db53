"""Compare the classes as which a program restores an error with those that it first saw (J-25)."""

from fusee.host.messages.commands import AnyCommand, ErrorClasses
from fusee.sdk.ops.seen_errors import first_seen, record_classes, report_loss
lazy from fusee.sdk.activation import Activation


def review_classes(activation: Activation, position: int, commands: list[AnyCommand]) -> None:
    """Take the command `error_classes` out of an answer. An SDK of 0.4.0 gives none."""
    report = next((one for one in commands if type(one) is ErrorClasses), None)
    if report is None:
        return
    commands.remove(report)
    if activation.machine.history is None:
        classes = {name: name not in report.late for name in report.restored}
        record_classes(activation, position, classes)
    for name, was_early in (first_seen(activation.machine, position) or {}).items():
        # A class that was registered late may be registered again when its step next runs.
        if was_early and name not in report.restored:
            why = "the program no longer restores an error of that name"
            report_loss(activation, position, name, why, is_certain=True)
