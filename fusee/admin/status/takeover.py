"""Find the replicas that replicate, but could not take over with nothing lost. Does no I/O."""

from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from fusee.admin.status.certificates import certificate_problems
from fusee.admin.status.group_view import FAILED_BUILD, Reason, ReasonCode, ReplicaRole, ReplicaView
from fusee.admin.status.problems import deploy_problems, remedy_of
from fusee.base.replica_settings import ReplicaSettings, differing_keys
lazy from fusee.admin.status.replies import Reply


def takeover_problems(
    replicas: Sequence[ReplicaView], by_slot: Mapping[int, Reply]
) -> Iterator[Reason]:
    """Yield these problems. `with_engine_status` reports a blocked primary, and held runs."""
    answered = [(one, by_slot[one.slot].report) for one in replicas if one.slot in by_slot]
    for replica, report in answered:
        name, is_primary = replica.name, replica.role is ReplicaRole.PRIMARY
        if report.is_blocked and not is_primary:
            yield Reason(ReasonCode.REPLICA_BLOCKED, f"event loop of {name} blocked", name)
        if report.key_problem:
            yield Reason(ReasonCode.KEYS_DIFFER, f"{name} {report.key_problem}", name)
        # A failed deploy check names the same code, and has another remedy.
        if report.missing_code and not is_primary and FAILED_BUILD not in replica.flags:
            text = (
                f"{name} lacks {', '.join(report.missing_code)}, which open runs or schedules need"
            )
            yield Reason(ReasonCode.CODE_MISSING, text, name)
        yield from deploy_problems(report.deploy_check, name, name)
        yield from certificate_problems(report.certificate, name)
    settings = {one.name: said.settings for one, said in answered if said.settings is not None}
    if keys := differing_keys(settings.values()):
        text = f"the replicas differ in {' and '.join(keys)}"
        reason = Reason(ReasonCode.SETTINGS_DIFFER, text)
        lines = [_values_line(key, settings) for key in keys]
        yield replace(reason, remedy="\n".join([*lines, remedy_of(reason)]))


def _values_line(key: str, settings: Mapping[str, ReplicaSettings]) -> str:
    names: dict[str, list[str]] = {}
    for name, one in settings.items():
        if key in one.values:
            names.setdefault(one.values[key], []).append(name)
    values = (f"{value} on {' and '.join(who)}" for value, who in names.items())
    return f"{key} is {'; '.join(values)}"
