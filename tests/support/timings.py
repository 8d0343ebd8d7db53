"""How long the replicas of real groups wait for each other, in tests that are not about that."""

from __future__ import annotations

from fusee.vr.state import MS, Timing

PATIENT = Timing(silence_ns=2000 * MS, quorum_ns=1300 * MS)
"""On a machine that pauses the lead moves only where a test moves it."""
