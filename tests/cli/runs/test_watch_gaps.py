"""`fusee runs watch` handles a gap in a chain of runs, using scripted engine replies."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee import Context, RunNotFound, workflow
from fusee.api.requests import ListRunsRequest, ShowRequest
from tests.support.fakes.owners import live, strange

GONE = RunNotFound("it is gone")


@workflow
async def counts(ctx: Context, left: int) -> int:
    return ctx.continue_as_new(left - 1) if left else 7


@pytest.fixture
def said(tmp_path):
    """How an engine shows, and how it lists, each run of a chain of four."""
    with live(tmp_path, [counts]) as owner:
        owner.call(owner.start(counts, "a", 3).result)
        client = owner.engine.runtime.client
        shown = {
            n: owner.call(lambda n=n: client.call(ShowRequest("a", n, True))) for n in range(1, 5)
        }
        listed = {
            n: owner.call(lambda n=n: client.call(ListRunsRequest(f"run = {n}"))) for n in shown
        }
    return shown, listed


def watched(fusee, directory, *answers):
    left = list(answers)

    async def act():
        if isinstance(answer := left.pop(0), Exception):
            raise answer
        return answer

    with strange(directory, act):
        result = fusee("runs", "watch", "a", "--run", "1", "--dir", directory)
    assert not left
    return result


def test_a_run_that_goes_between_the_list_and_the_look_is_passed_too(fusee, tmp_path, said):
    shown, listed = said

    result = watched(fusee, tmp_path, shown[1], GONE, listed[3], GONE, listed[4], shown[4])

    assert (result.exit_code, result.stdout) == (0, "a/1  continued\na/4  completed\n")


def test_an_engine_that_does_not_say_where_a_chain_began_is_followed_past_one_run_only(
    fusee, tmp_path, said
):
    shown, listed = said
    old = {n: (replace(info, first_of_chain=None), ops) for n, (info, ops) in shown.items()}

    past_one = watched(fusee, tmp_path, old[1], GONE, listed[3], old[3], old[4])
    past_two = watched(fusee, tmp_path, old[1], GONE, listed[4], old[4])

    assert (past_one.exit_code, past_two.exit_code) == (0, 9)
