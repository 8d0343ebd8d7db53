"""The definitions of the queues, and their changes at run time (QU-8).

All of it is one `QueuesChanged` record, in the only hidden run of `QUEUES_ID`. The record also has
what the code last declared, so a backlog drains after a deploy has removed its queue, and a server
knows the queues without a worker.
"""

from msgspec.structs import asdict, replace

from fusee.base.limits import LIMIT_REQUESTS_KNOWN
from fusee.record.kinds import QueueRule, QueueSettings


def rule_in_force(settings: QueueSettings) -> QueueRule:
    """Return the declared rule, with the values that an operator has changed."""
    return _overridden(settings.declared, settings.override)


def _overridden(rule: QueueRule, changes: QueueRule | None) -> QueueRule:
    if changes is None:
        return rule
    return replace(rule, **{name: value for name, value in asdict(changes).items() if value})


def changed(settings: QueueSettings, verb: str, bounds: QueueRule) -> QueueSettings:
    """Return the settings after "pause", "resume", "reset", or "set" with these bounds."""
    if verb == "set":
        return replace(settings, override=_overridden(settings.override or bounds, bounds))
    if verb == "reset":
        return replace(settings, override=None)
    return replace(settings, is_paused=verb == "pause")


def with_request(requests: tuple[str, ...], request_id: str) -> tuple[str, ...]:
    """Return the recent request IDs, including a new one."""
    return (*requests, request_id)[-LIMIT_REQUESTS_KNOWN:]
