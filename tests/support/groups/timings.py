"""How long replicas wait for each other in tests that are not about the default."""

from __future__ import annotations

from fusee.vr.state import MS, ProtocolTiming

PATIENT = ProtocolTiming(silence_ns=2000 * MS, quorum_ns=1300 * MS)
"""On a machine that pauses the lead moves only where a test moves it."""

SHORTEST = ProtocolTiming(silence_ns=150 * MS, quorum_ns=100 * MS)
"""The shortest silence timeout that `Cluster` accepts: tests in virtual time take fewer ticks."""
