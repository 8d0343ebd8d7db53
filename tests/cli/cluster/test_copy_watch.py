"""A command waits for new replicas while their copy advances, and shows how far it is (AD-29)."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from fusee.admin.plans.init import InitPlan
from fusee.admin.status.replies import Reply
from fusee.base.copy_progress import CopyPhase, CopyProgress
from fusee.cli.cluster import copy_watch, init
from fusee.cli.cluster.copy_watch import STALL_S, CopyWatch
from fusee.cli.cluster.grace import StepGrace
from fusee.cli.cluster.learners import wait_until_members
from fusee.cli.exit_codes import CommandFailed
from fusee.cli.target.group import GroupTarget
from fusee.wire.admin_messages import (
    CreateGroup,
    GroupCreated,
    Replace,
    Replaced,
    RequestRefusal,
    Reserved,
)
from tests.cli.cluster.test_replace import learning, run
from tests.support.fakes.fake_replicas import staged
from tests.support.fakes.replica_statuses import GROUP, blank, heard, standing
from tests.support.virtual_time import VirtualClock, VirtualTimeLoop
from tests.support.waiting import until

PHASES = [phase for phase in CopyPhase if phase is not CopyPhase.NO_SPACE]
PHASE_S = 200
COPY_S = PHASE_S * len(PHASES)


def run_virtually(work):
    with asyncio.Runner(loop_factory=lambda: VirtualTimeLoop(VirtualClock())) as runner:
        return runner.run(work)


def advancing(at_s):
    return CopyProgress(PHASES[int(at_s // PHASE_S)], int(at_s % PHASE_S), PHASE_S)


class Group:
    """Three replicas in virtual time. The third one is ready once its copy has taken `COPY_S`."""

    def __init__(self, monkeypatch, copy_at):
        self.copy_at, self.requests = copy_at, []
        self.target = GroupTarget(("r0",), None, group_id=GROUP)
        monkeypatch.setattr(copy_watch, "poll_group", self.poll)
        monkeypatch.setattr("fusee.cli.target.group.poll_group", self.poll)
        monkeypatch.setattr("fusee.cli.target.group.ask", self.ask)

    @property
    def now_s(self):
        return asyncio.get_running_loop().time() - self.began_s

    async def poll(self, *_, **__) -> list[Reply]:
        copy = self.copy_at(self.now_s) if self.now_s < COPY_S else None
        return [heard(standing(0)), heard(standing(1)), heard(standing(2, copy=copy))]

    async def ask(self, address, question, *_):
        self.requests.append(question.within_ms)
        await asyncio.sleep(min(question.within_ms / 1000, COPY_S - self.now_s))
        return Replaced(2) if self.now_s >= COPY_S else RequestRefusal("not_near", "r2 is late")

    def join(self, *, extends):
        """Return the epoch or the failure of a wait of 60 s, and the time that it has taken."""

        def question(view, within_ms):
            return Replace(GROUP, view.epoch, standing(2).members[2], within_ms)

        async def wait():
            self.began_s = asyncio.get_running_loop().time()
            watch, grace = CopyWatch(self.target, (), extends=extends), StepGrace(0)
            deadline = self.began_s + 60
            joining = wait_until_members(self.target, "no r2", question, deadline, grace, watch)
            try:
                return await watch.during(joining), self.now_s
            except CommandFailed as failure:
                return failure, self.now_s

        return run_virtually(wait())


def test_a_command_outlasts_each_phase_of_a_copy_and_shows_it(monkeypatch, capsys):
    group = Group(monkeypatch, advancing)

    assert group.join(extends=True) == (2, pytest.approx(COPY_S))

    notes = capsys.readouterr().err
    for text in ("exporting", "fetching the run", "building", "indexing", "verifying", "the log"):
        assert 0 < notes.count(text) <= 1 + PHASE_S / copy_watch.NOTE_S
    assert max(group.requests) <= 1000 * STALL_S, "a change must lapse if its command dies"


@pytest.mark.parametrize(
    ("last", "text"),
    [
        (CopyProgress(CopyPhase.TRANSFER, 7, 9), "r2 is fetching the run store: 7 of 9 chunks"),
        (CopyProgress(CopyPhase.NO_SPACE), "r2 waits for space on its disk"),
        (CopyProgress("of a later release"), "r2 is copying"),
    ],
)
def test_a_copy_that_stands_still_ends_the_wait(monkeypatch, last, text):
    group = Group(monkeypatch, lambda at_s: advancing(at_s) if at_s < 300 else last)

    failure, took_s = group.join(extends=True)

    assert (failure.exit_code, took_s) == (6, pytest.approx(300 + STALL_S, abs=2))
    assert f"no r2 yet: r2 is late\n{text}" in failure.message


@pytest.mark.parametrize(("copy_at", "extends"), [(advancing, False), (lambda _: None, True)])
def test_an_explicit_timeout_applies_and_so_does_the_default_without_progress(
    monkeypatch, copy_at, extends
):
    failure, took_s = Group(monkeypatch, copy_at).join(extends=extends)

    assert (failure.exit_code, took_s) == (6, pytest.approx(60))


def test_init_waits_for_a_primary_while_the_copy_advances(monkeypatch):
    group = Group(monkeypatch, advancing)
    poll = group.poll

    async def without_primary(*_, **__):
        changes = {"status": "view_change", "is_leading": False} if group.now_s < COPY_S else {}
        return [heard(replace(one.report, **changes)) for one in await poll()]

    async def wait():
        group.began_s = asyncio.get_running_loop().time()
        watch, plan = CopyWatch(group.target, (), extends=True), InitPlan("orders", GROUP, ())
        return await watch.during(init._wait_for_primary(group.target, plan, 30, watch))

    monkeypatch.setattr("fusee.cli.target.group.poll_group", without_primary)
    monkeypatch.setattr(init, "POLL_S", 5)

    assert run_virtually(wait()).primary.replica == "r0"


@pytest.mark.parametrize("is_explicit", [False, True])
def test_replace_extends_only_its_default_timeout(fusee, monkeypatch, is_explicit):
    monkeypatch.setattr(copy_watch, "POLL_S", 0.001)
    monkeypatch.setattr(copy_watch, "STALL_S", 300)
    with staged() as group:
        member = learning(group, 2)
        group.change([2], copy=CopyProgress(CopyPhase.BUILD, 1, 9))
        noted = []
        monkeypatch.setattr(copy_watch, "note", noted.append)

        async def answer(slot, question):
            if question.within_ms > 60_000:
                group.standings[2] = member
                return Replaced(question.epoch)
            await until(lambda: noted)
            return RequestRefusal("not_near", "r2 is late")

        group.on_question = answer
        result = run(fusee, group, "r2", group.addresses[2], *["--timeout", "60"] * is_explicit)

    assert result.exit_code == (6 if is_explicit else 0), result.stderr
    assert noted[:1] == ["r2 is building its run store: 1 of 9 chunks"]


@pytest.mark.parametrize(("options", "expected_s"), [((), 600), (("--timeout", "90"), 90)])
def test_init_gives_only_the_source_of_the_log_time_to_prepare_its_store(
    fusee, monkeypatch, options, expected_s
):
    waits_s, ask = [], GroupTarget.ask

    def noted(target, address, question, work_s=0.0):
        waits_s.extend([work_s] if isinstance(question, CreateGroup) else [])
        return ask(target, address, question, work_s)

    monkeypatch.setattr(GroupTarget, "ask", noted)
    with staged() as group:
        members = list(group.standings)
        group.standings[:] = [blank(0, has_log=True, group_id=GROUP), blank(1), blank(2)]

        def answer(slot, question):
            if not isinstance(question, CreateGroup):
                return Reserved(members[slot].incarnation)
            group.standings[slot] = members[slot]
            return GroupCreated()

        group.on_question = answer
        seeds = ",".join(group.addresses)
        result = fusee("cluster", "init", "--from", "r0", "--seed", seeds, *options)

    assert (result.exit_code, waits_s) == (0, [expected_s, 5, 5])
