"""A run may be deleted by a mark, by a caller and again, in any transactions (RS-14)."""

from __future__ import annotations

from sim.harness.store import HOUR_US, STATEMENTS, StoreHarness


def play(play: StoreHarness) -> None:
    for name in ("a", "b", "c"):
        play.log.start(name, retention_s=3600)
        play.log.work(name, b"x" * 3000)
        play.log.close(name)
    play.catch_up()
    play.log.delete("b", 1)
    play.catch_up()
    play.log.now_us += HOUR_US
    play.commit(is_mark=True)
    for name in ("a", "b"):
        play.log.delete(name, 1)  # Its engine had not heard of the mark, or of the first time.
    play.log.start("c")
    play.log.close("c")
    play.log.delete("c", 2)  # Begins and goes within one transaction.
    play.catch_up()
    play.check()

    for statement in range(STATEMENTS):
        play.log.start("d")
        play.log.work("d", b"y" * 3000)
        play.log.close("d")
        play.catch_up()
        play.log.delete("d", statement + 1)
        play.lose_power(statement)
        play.check()
