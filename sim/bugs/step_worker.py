"""Deliberate bugs in `fusee.step_worker`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="prefetched_steps_wait_for_ever",
        description="Prefetched attempts stay behind a slow function (RP-22).",
        module="fusee.step_worker.slots",
        fragment="if self.waiting and not self._has_moved:",
        instead="if False:",
        level="pools",
        mode="server",
        scenario="prefetched_steps_leave_a_slow_one",
    ),
    Bug(
        name="drained_replica_serves",
        description="A drained replica goes on taking steps (RP-20).",
        module="fusee.step_worker.served",
        fragment="return is_drained is None or not is_drained()",
        instead="return True",
        level="pools",
        mode="group",
        scenario="a_drained_replica_takes_no_steps",
    ),
    Bug(
        name="unchecked_worker_takes_steps",
        description="A process does not tell the broker that it has not passed its deploy check (RP-20).",
        module="fusee.step_worker.served",
        fragment="is_unchecked = self._engine.is_unchecked()",
        instead="is_unchecked = False",
        level="pools",
        mode="server",
        scenario="a_bad_worker_serves_a_pool_only_as_the_last",
    ),
)
