"""The bundle for Arm fits real machines, and shares directories with the one for x86-64."""

import re
import subprocess
import threading

import pytest

from bundle.target import ARM64, X64
from fusee import __version__
from tests.bundle.empty_root import Root
from tests.support.children import ROOT
from tests.support.waiting import HANG_S

pytestmark = pytest.mark.real


@pytest.fixture(scope="module")
def roots(tmp_path_factory):
    return {
        one: Root(tmp_path_factory.mktemp("root"), one, ROOT / "dist" / one.archive(__version__))
        for one in (X64, ARM64)
    }


def test_every_binary_is_for_arm_and_loads_with_pages_of_64_kib(roots):
    files = (path for path in roots[ARM64].bundle.rglob("*") if path.is_file())
    binaries = [path for path in files if path.read_bytes().startswith(b"\x7fELF")]

    assert len(binaries) > 50
    for binary in binaries:
        command = ["readelf", "--wide", "--file-header", "--segments", binary]
        headers = subprocess.check_output(command, text=True)
        assert "AArch64" in headers, binary
        alignments = re.findall(r"(?m)^ +LOAD .* (0x\w+)$", headers)
        assert min(int(one, 16) for one in alignments) >= 65536, binary


@pytest.mark.parametrize(
    "targets",
    [(ARM64, ARM64), (X64, ARM64), (ARM64, X64)],
    ids=lambda targets: " to ".join(one.cpu for one in targets),
)
def test_a_run_continues_after_a_kill_in_the_middle_of_a_step(roots, new_machine, targets):
    before, after = (new_machine(roots[one]) for one in targets)
    calls, is_shipping, is_killed = [], threading.Event(), threading.Event()

    def charge(cents, attempt):
        calls.append("charge")
        return cents * 1.5

    def ship(paid, attempt):
        calls.append("ship")
        is_shipping.set()
        is_killed.wait(HANG_S)
        return f"shipped for {paid} €"

    async def order(ctx, cents):
        return await ctx.step("ship", ship, await ctx.step("charge", charge, cents))

    host = before.host([order], dir="engine")
    host.start(order, "order-1", 991)
    assert is_shipping.wait(HANG_S)
    host.kill()
    is_killed.set()

    host = after.host([order], dir="engine")

    assert host.result("order-1") == "shipped for 1486.5 €"
    assert calls == ["charge", "ship", "ship"]
    assert host.close() == 0
    assert "completed" in before.run("runs", "list", "--dir", "engine")
