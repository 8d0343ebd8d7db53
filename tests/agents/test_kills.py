"""The kill harness finds what it is meant to find."""

import pytest

from tests.agents.kills import MODES, Killer, check_calls


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("mode", MODES)
def test_state_that_a_restart_loses_is_found(mode, tmp_path):
    with (
        Killer("tests.agents.forgetful_loop", None, tmp_path) as killer,
        pytest.raises(AssertionError, match=r"the kills changed .* into \[\[6\], None\]"),
    ):
        killer.check(mode)


@pytest.mark.parametrize("seen", ["aabbcc", "aabbcbc", "aacbcb"])
def test_a_kill_may_interrupt_parallel_calls(seen):
    check_calls("abc", seen, parallel={"b", "c"})


@pytest.mark.parametrize("seen", ["aababcc", "aaabbcc", "abbcc", "aabbccd", "aabbbbcc", "aabb"])
def test_a_call_too_many_or_too_few_is_found(seen):
    with pytest.raises(AssertionError):
        check_calls("abc", seen, parallel={"b", "c"})
