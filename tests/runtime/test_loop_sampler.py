"""One thread samples the loop for watches with different periods."""

from fusee.io.host.environment import Environment
from fusee.runtime.loop_sampler import LoopSampler, LoopWatch
from tests.support.memory_worlds import ManualClock


class Checks:
    """Stands for the sampler's thread, and knows the periods of those that are open."""

    def __init__(self):
        self.periods_s = []

    def __call__(self, check, period_s, name):
        self.periods_s.append(period_s)
        return self

    def close(self):
        self.periods_s.pop()


def test_each_watch_counts_the_silence_in_its_own_periods():
    checks, clock, probes, seen = Checks(), ManualClock(), [], []
    sampler = LoopSampler(Environment(clock=clock, start_periodic_check=checks), probes.append)
    slow = LoopWatch(lambda: seen.append(slow.silent_samples), 1.0)
    quick = LoopWatch(lambda: None, 0.25)
    sampler.add(slow)
    sampler.add(quick)

    def sample(times):
        for _ in range(times):
            clock.now_us += 250_000
            sampler.sample()

    sample(9)
    assert (checks.periods_s, len(probes), seen, quick.silent_samples) == ([0.25], 1, [1, 2], 8)

    probes.pop()()  # The loop answers between two periods of the slow watch.
    sample(3)
    assert seen == [1, 2, 1]

    sampler.remove(quick)
    assert checks.periods_s == [1.0]
    sampler.remove(slow)
    assert checks.periods_s == []
