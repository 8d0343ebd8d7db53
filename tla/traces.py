"""Check that the replication model allows what the real replicas do.

    python -m tla.traces --seeds 0:20

The program runs seeds of the simulator's protocol level. After each input, it projects the
replica's state onto the variables of `Replication.tla`. TLC then searches for model steps that lead
from each state to the next (`Transcript.tla`). The exit code is 0 if the model allows every trace,
1 if not, and 2 if Java or TLC is missing.

The traces use three replicas and no damaged batches, because the model allows only one damaged
range at a time and a seed may cause many.
"""

from __future__ import annotations

import argparse
import re
import sys
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from sim.protocol.checkers import Checkers
from sim.protocol.plan import draw_plan
from sim.protocol.world import World
from tla.tlc import HOLDS, MISSING, find_tlc

if TYPE_CHECKING:
    from fusee.log.batch import Batch
    from fusee.vr.state import InstallJob
    from sim.protocol.member import Member
    from tla.tlc import Tlc

MEMBERS: Final = 3
FIRST_VIEW: Final = 3
"""The model's number for view 0. Its views start at 1, and view 3 has the same primary as 0."""
WITHOUT: Final = frozenset({"rot", "garbage"})
BATCHES: Final = 24


@dataclass(slots=True)
class Seen:
    """A replica's state after one input. `batches` holds the view of each batch in its log."""

    member: int
    view: int
    log_view: int
    batches: tuple[int, ...]
    written: int
    has_crashed: bool
    has_begun: bool = False
    """Whether the replica started here to write a log that it later installed."""

    def is_as(self, other: Seen) -> bool:
        """Return whether the two states are the same in the model."""
        return not self.has_crashed and self._what() == other._what()

    def _what(self) -> tuple[object, ...]:
        return self.view, self.log_view, self.batches, self.written

    def __str__(self) -> str:
        views = ", ".join(str(view + FIRST_VIEW) for view in self.batches)
        return (
            f"[member |-> {self.member}, view |-> {self.view + FIRST_VIEW},"
            f" logView |-> {self.log_view + FIRST_VIEW}, batches |-> <<{views}>>,"
            f" written |-> {self.written}, hasCrashed |-> {str(self.has_crashed).upper()},"
            f" hasBegun |-> {str(self.has_begun).upper()}]"
        )


class Transcript(Checkers):
    """Records each replica's state, as the model sees it, whenever the checkers run."""

    def __init__(self) -> None:
        super().__init__()
        self.seen: list[Seen] = []
        self._ordered_in: dict[bytes, int] = {}
        self._last = {slot: Seen(slot, 0, 0, (), 0, has_crashed=False) for slot in range(MEMBERS)}
        self._lives = dict.fromkeys(range(MEMBERS), 1)
        self._begun: dict[int, tuple[InstallJob, Seen]] = {}

    def proposed(self, member: Member, batch: Batch) -> None:
        """Record the view in which a batch was proposed."""
        super().proposed(member, batch)
        self._ordered_in[batch.hash] = batch.view

    def check_member(self, member: Member) -> None:
        """Record a replica's state after it has handled an input."""
        if member.is_up:
            self._look(member)
        super().check_member(member)

    def _look(self, member: Member) -> None:
        last = self._last[member.slot]
        now = self._project(member, last)
        has_new_job = self._note_job(member, last, now)
        if has_new_job or now.has_begun or not now.is_as(last):
            self.seen.append(now)
            self._last[member.slot] = now
        self._lives[member.slot] = member.life

    def _project(self, member: Member, last: Seen) -> Seen:
        state, disk = member.state, member.disk
        view, log_view = disk.view, disk.log_view_in_force
        if log_view == view < state.view and member.slot == view % MEMBERS:
            view += 1  # It never leads that view again, even if that is not yet on disk.
        if state.writing is not None and not state.is_normal:
            view = last.view  # It reports the new view only after the write ends (V-3).
        old = [frame.batch.hash for frame in disk.frames[: state.tail.base.op]]
        hashes = [*old, *(entry.hash for entry in state.tail.after(state.tail.base.op))]
        return Seen(
            member.slot,
            view,
            log_view,
            tuple(self._ordered_in[found] for found in hashes),
            state.tail.first_in_memory() - 1,
            has_crashed=member.life != self._lives[member.slot],
        )

    def _note_job(self, member: Member, last: Seen, now: Seen) -> bool:
        """Mark the state in which an installed log was begun. Return whether one begins now."""
        slot, job = member.slot, member.state.job
        known = self._begun.get(slot)
        is_new = job is not None and job.view == now.view and (not known or known[0] is not job)
        if job is not None and is_new:
            self._begun[slot] = (job, now)
        if now.log_view > last.log_view:
            begun = self._begun.pop(slot, None)
            is_known = begun is not None and begun[0].view == now.log_view
            (begun[1] if begun is not None and is_known else now).has_begun = True
        return is_new


def transcript(seed: int) -> list[Seen]:
    """Run a seed of the protocol level and return the recorded states."""
    plan = replace(draw_plan(seed, WITHOUT), members=MEMBERS, batches=BATCHES, away=0, kept=10_000)
    plan = replace(plan, mark=0.0)  # The model never trims a log.
    world = World(seed, plan)
    seen = world.checkers = Transcript()
    world.run()
    return seen.seen


def explained(tlc: Tlc, seen: list[Seen]) -> tuple[int, str]:
    """Return how many states of a trace the model allows (-1 if TLC failed), and TLC's output."""
    view_max = FIRST_VIEW + 1 + max(one.view for one in seen)
    lines = ",\n  ".join(str(one) for one in seen)
    module = f"---- MODULE Seen ----\nSeen == <<\n  {lines}>>\n====\n"
    bounds = {
        "ViewMax": view_max,
        "OpMax": 2 * BATCHES,
        "DamagedMax": 0,
        "Run": 1,
        "Bug": '"none"',
    }
    config = "SPECIFICATION TranscriptSpec\nINVARIANT J1\nINVARIANT J4\nINVARIANT J6\n"
    config += "".join(f"CONSTANT {name} = {value}\n" for name, value in bounds.items())
    code, output = tlc.search(["Replication", "Transcript"], config, {"Seen": module})
    found = [int(count) for count in re.findall(r'<<"explained", (\d+)>>', output)]
    return max(found, default=0) if code == HOLDS else -1, output


def main(arguments: list[str]) -> int:
    """Check the transcripts of a range of seeds."""
    parser = argparse.ArgumentParser(prog="python -m tla.traces")
    parser.add_argument(
        "--seeds", default="0:20", metavar="FROM:TO", help="the seeds, excluding TO"
    )
    first, end = (int(part) for part in parser.parse_args(arguments).seeds.split(":"))
    tlc = find_tlc()
    if tlc is None:
        print(MISSING, file=sys.stderr)
        return 2
    wrong = 0
    for seed in range(first, end):
        seen = transcript(seed)
        count, output = explained(tlc, seen)
        print(f"seed {seed}: {count} of {len(seen)} steps are allowed by the model", flush=True)
        if count != len(seen):
            wrong += 1
            print(
                output[-3_000:]
                if count < 0
                else "\n".join(map(str, seen[max(0, count - 8) : count + 1]))
            )
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
