"""A dismissal reaches only its own run, in any transactions, and ends with it (RS-50)."""

from __future__ import annotations

from fusee.record.kinds import Status
from sim.harness.store import HOUR_US, StoreHarness


def play(play: StoreHarness) -> None:
    for name in ("at once", "later", "undone", "deleted", "expired"):
        play.log.start(name, retention_s=3600 if name == "expired" else 0)
        play.log.close(name, Status.FAILED, is_sending=name == "later")
    play.log.dismiss("at once", 1)  # It begins, fails and is dismissed in one transaction.
    play.log.dismiss("undone", 1)
    play.catch_up()
    play.check()

    play.log.dismiss("later", 1)
    play.log.end_outbox("later", 1)
    play.log.start("later")
    play.log.close("later", Status.FAILED)
    play.log.dismiss("undone", 1, is_dismissed=False)
    play.log.dismiss("deleted", 1)
    play.log.delete("deleted", 1)
    play.log.now_us += HOUR_US
    play.commit(is_mark=True)
    play.log.dismiss("expired", 1)  # Its engine had not heard of the mark.
    play.catch_up()
    play.check()
