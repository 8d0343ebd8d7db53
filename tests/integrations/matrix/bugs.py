"""Deliberate bugs that the matrix must catch.

As a plugin of pytest, this module injects the bug that `MATRIX_BUG` names.
"""

import os
from dataclasses import replace

from sim import bug_injection, bugs


def _bug(test, module, fragment, instead):
    """Return a bug. Its scenario is the test that must fail."""
    return bugs.Bug(
        name="",
        description="",
        module=f"fusee.integrations.{module}",
        fragment=fragment,
        instead=instead,
        level="",
        scenario=test,
    )


_STEPS = "test_steps.py::test_a_step_is_done_once_whichever_statement_breaks"
_RELAY = "test_relay.py::test_a_committed_order_has_its_runs_whichever_statement_breaks"
_CRASH = "test_failovers.py::test_a_crash_loses_nothing_although_commits_are_asynchronous"
BUGS = {
    "a_lost_answer_fails_the_step": _bug(
        f"{_STEPS}[psycopg2-no_timeout-read_committed-direct]",
        "steps",
        "        if is_committing:\n",
        "        if is_committing:\n            return False\n",
    ),
    "a_timeout_of_the_look_up_fails_the_step": _bug(
        "test_steps.py::test_the_next_process_waits_for_a_commit_that_is_under_way"
        "[psycopg2-statement_timeout]",
        "steps",
        "return attempt.is_in_doubt or is_from_database(",
        "return is_transient(",
    ),
    "a_look_up_only_reads": _bug(
        "test_failovers.py::test_a_commit_that_the_standby_lacks_is_not_acted_on[sessions_end]",
        "steps",
        "await connection.execute(_TOUCH, **self._row)",
        "pass",
    ),
    "a_commit_stays_asynchronous": _bug(
        f"{_CRASH}[psycopg2-step]",
        "settings",
        "set_config('synchronous_commit', 'on', true)",
        "''",
    ),
    "a_row_is_deleted_before_its_delivery": replace(
        bugs.load("row_deleted_before_delivery"),
        scenario=f"{_RELAY}[psycopg2-no_timeout-read_committed-direct-after]",
    ),
}

if name := os.environ.get("MATRIX_BUG"):
    bug_injection.install(BUGS[name])
