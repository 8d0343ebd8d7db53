"""Which silent programs count as hung (PG-6)."""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest

from fusee.host.hang_cause import ProgramHangCause

pytestmark = [pytest.mark.real, pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")]


@contextmanager
def program(*arguments, **variables):
    command = ["/bin/sh", "-c", "echo; read line", *arguments]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, env=variables, **pipes) as process:
        try:
            process.stdout.readline()
            yield process.pid
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("may_be_in_step", "has_limit", "counts"),
    [(False, False, True), (True, False, False), (True, True, True)],
)
def test_a_possible_step_counts_only_with_the_setting(may_be_in_step, has_limit, counts):
    with program("--inspection", "--inspect-port=0") as process_id:
        cause = ProgramHangCause(process_id, lambda: may_be_in_step)

        assert bool(cause.find(counts_steps=has_limit)) == counts


@pytest.mark.parametrize(
    ("arguments", "variables"),
    [
        (["--inspect"], {}),
        (["-agentlib:jdwp=transport=dt_socket"], {}),
        ([], {"NODE_OPTIONS": "--inspect-brk=9229"}),
    ],
)
def test_a_program_with_a_debugger_never_counts(arguments, variables):
    with program(*arguments, **variables) as process_id:
        assert not ProgramHangCause(process_id, lambda: False).find(counts_steps=True)


def test_a_stopped_program_counts_although_it_has_a_step():
    with program() as process_id:
        cause = ProgramHangCause(process_id, lambda: True)

        os.kill(process_id, signal.SIGSTOP)
        os.waitid(os.P_PID, process_id, os.WSTOPPED)

        assert "stopped" in cause.find(counts_steps=False)
