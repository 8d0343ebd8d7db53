"""Clock faults, shared by the full and cluster levels."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from random import Random

    from fusee.testing.world.world import World

OFF_US: Final = (1_000, 10_000_000, 3_600_000_000)
"""By how much the clocks of a seed may be wrong."""
DRIFT_PPM_MAX: Final = 200


def draw_drift_ppm(random: Random) -> int:
    """Draw by how much a clock is fast."""
    return random.randint(-DRIFT_PPM_MAX, DRIFT_PPM_MAX)


def set_clock(world: World, random: Random, off_us: int, seen_us: int) -> None:
    """Give a machine another time. `seen_us` is the last that a process has seen there, or 0."""
    before_us = world.wall_offset_us
    world.wall_offset_us = random.randrange(-off_us, off_us)
    if not seen_us or world.wall_offset_us == before_us:
        return  # Nobody has seen another time.
    world.marks.hit("fault:clock")
    if world.wall_us() < seen_us:
        world.marks.hit("fault:clock-back")
