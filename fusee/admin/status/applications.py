"""Report workers of one server that seem to belong to different applications (SV-25)."""

from collections.abc import Iterator, Sequence

from fusee.admin.status.group_view import Reason, ReasonCode
lazy from fusee.base.worker_report import WorkerInfo


def application_problems(workers: Sequence[WorkerInfo]) -> Iterator[Reason]:
    """Yield a problem unless common workflows or a common name link a fleet's workers.

    The link may lead through other workers, as it does while three builds are running.
    """
    staying = [one for one in workers if one.workflows and not one.is_leaving]
    for fleet in sorted({one.fleet for one in staying}):
        yield from _unlinked([one for one in staying if one.fleet == fleet])


def _unlinked(staying: Sequence[WorkerInfo]) -> Iterator[Reason]:
    first, *apart = staying
    known = _traits_of(first)
    while linked := [traits for traits in map(_traits_of, apart) if traits & known]:
        apart = [one for one in apart if not _traits_of(one) & known]
        known = known.union(*linked)
    if apart:
        text = f"workers {first.name} and {apart[0].name} have no workflow in common"
        yield Reason(ReasonCode.APPLICATIONS_MIXED, text)


def _traits_of(worker: WorkerInfo) -> set[tuple[str, str]]:
    traits = {("workflow", name) for name, _ in worker.workflows}
    return traits | {("application", worker.application)} if worker.application else traits
