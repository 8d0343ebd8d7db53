"""A process that a step forks does not inherit the signal handlers of Fusee's own processes."""

from __future__ import annotations

import pytest

pytestmark = pytest.mark.real

APPLICATION = """
import multiprocessing, time, warnings

import fusee

warnings.simplefilter("ignore", DeprecationWarning)  # About forking a process with threads.


def terminate_children() -> list[int]:
    codes = []
    for _ in range(5):
        child = multiprocessing.get_context("fork").Process(target=time.sleep, args=(60,))
        child.start()
        child.terminate()  # At once, so the signal may arrive before the child has run at all.
        child.join()
        codes.append(child.exitcode)
    return codes


@fusee.step(process=True)
def terminate_children_of_a_worker() -> list[int]:
    return terminate_children()


@fusee.workflow
async def job(ctx: fusee.Context) -> list[int]:
    codes = await ctx.step(terminate_children) + await ctx.step(terminate_children_of_a_worker)
    print("exit codes", *set(codes), flush=True)
    return codes
"""


def test_sigterm_ends_the_child_of_a_step_and_not_the_engine(start_fusee, fusee, tmp_path):
    (tmp_path / "app.py").write_text(APPLICATION)
    process = start_fusee("dev", "app:job", "--dir", "data", cwd=tmp_path)
    lines = [process.stdout.readline() for _ in range(3)]
    assert lines[0].startswith("fusee "), process.communicate()

    assert fusee("runs", "start", "job", "j", "--dir", tmp_path / "data").exit_code == 0

    assert process.stdout.readline() == "exit codes -15\n"
    assert fusee("runs", "start", "job", "k", "--dir", tmp_path / "data").exit_code == 0
    assert process.stdout.readline() == "exit codes -15\n"
    process.terminate()
    assert process.wait(timeout=300) == 0
