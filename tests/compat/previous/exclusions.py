"""The tests of the previous release that the present code need not pass, each with its reason."""

from enum import Enum
from typing import NamedTuple

from tests.support.release import PREVIOUS_RELEASE


class Reason(Enum):
    """The only reasons for an exclusion. Any other failure is a break of a released program."""

    PRIVATE_NAME = "it uses a private name"
    PINNED = "it pins a message or a format level"
    LIFTED_REFUSAL = "it expects a refusal that has been lifted"
    LISTED_CHANGE = "it meets a change that a note in docs/run/upgrading/ lists"


class Exclusion(NamedTuple):
    path: str
    """The file, in the release's tree."""
    test: str | None
    """The name of a test in that file, or None for all. In Python, it may end with `[CASE]`."""
    reason: Reason
    detail: str
    """The private name, the message, the refusal or the entry."""


EXCLUSIONS = {
    "dc66346a": [
        *(
            Exclusion("tests/agents/test_frameworks.py", test, Reason.PRIVATE_NAME, detail)
            for detail, tests in {
                "its list of the integrations' own modules, which lacks `long_chats`": [
                    f"test_the_integrations_use_only_public_names_of_fusee[fusee/integrations/{name}]"
                    for name in ("openai_agents/model.py", "pydantic_ai/steps.py")
                ],
                "`frameworks.SUPPORTED`, which it compares with the release's pyproject.toml": [
                    "test_each_extra_installs_the_supported_versions[langgraph]",
                    "test_the_tested_version_is_the_one_that_the_tests_install[langgraph]",
                    "test_the_tested_version_is_the_one_that_the_tests_install[pydantic-ai]",
                ],
            }.items()
            for test in tests
        ),
        Exclusion(
            "tests/embed/runs/test_lists.py",
            "test_a_list_whose_store_was_closed_since_another_replica_leads_is_asked_there",
            Reason.PRIVATE_NAME,
            "the constructor of `LocalDispatcher`",
        ),
        Exclusion(
            "tests/embed/group/test_damage_reports.py",
            "test_a_bad_copy_of_the_superblock_is_reported_by_the_replica_that_repaired_it",
            Reason.PRIVATE_NAME,
            "the release's `sim/` replaces `create_server`, which `Listener` no longer calls",
        ),
        Exclusion(
            "tests/cli/test_docs.py",
            "test_every_option_is_written_down",
            Reason.PINNED,
            "the options that `--help` prints, which have gained `--unavailable-if`",
        ),
        Exclusion(
            "tests/cli/test_docs.py",
            "test_every_command_has_its_heading_and_every_heading_its_command",
            Reason.PINNED,
            "the commands that `--help` prints, which have gained `cluster compact`",
        ),
        Exclusion(
            "tests/web/test_overview.py",
            "test_the_recent_diagnostics_link_to_some_of_their_runs",
            Reason.PINNED,
            "the markup of a table's cell, which has gained a label for narrow screens",
        ),
        Exclusion(
            "tests/web/test_ui.py",
            "test_a_page_has_its_facts_or_says_what_is_wrong"
            "[run?id=order-1043-200-<td>coupon</td><td>1</td>]",
            Reason.PINNED,
            "the markup of a table's cell, which has gained a label for narrow screens",
        ),
        Exclusion(
            "tests/embed/steps/test_pools.py",
            "test_what_a_step_worker_could_not_call_is_refused_where_it_is_defined",
            Reason.LIFTED_REFUSAL,
            "`@step` with both `pool` and `process=True`, which an engine can serve",
        ),
        Exclusion(
            "tests/embed/steps/test_pools.py",
            "test_a_step_worker_gets_the_key_and_the_arguments_and_its_value_is_the_result",
            Reason.PINNED,
            "the fields of a step worker's call, which have gained `workflow`",
        ),
        *(
            Exclusion(
                "tests/embed/replay/test_holds.py",
                f"{test}_holds_only_its_run[{case}changed_class-{moment}-standalone]",
                Reason.LIFTED_REFUSAL,
                "the hold for a stored dataclass whose hook raises, which now only warns",
            )
            for test, case, moments in (
                ("test_a_fault_in_a_new_turn", "continues_with_a_", ("live", "replay", "eviction")),
                ("test_a_cause_outside_the_code", "", ("replay", "eviction")),
            )
            for moment in moments
        ),
        *(
            Exclusion(
                "tests/web/test_parity.py",
                test,
                Reason.PINNED,
                "the methods of `Engine`, which have gained `serve`",
            )
            for test in ("test_the_two_apis_are_equal", "test_a_new_call_or_argument_is_noticed")
        ),
        Exclusion("go/session_test.go", None, Reason.PRIVATE_NAME, "the type `session`"),
        Exclusion("typescript/test/attempt.test.ts", None, Reason.PRIVATE_NAME, "`Attempt`"),
        Exclusion("typescript/test/cpus.test.ts", None, Reason.PRIVATE_NAME, "`usableCpus`"),
        Exclusion("typescript/test/generated.test.ts", None, Reason.PRIVATE_NAME, "`ERROR_BASES`"),
    ],
}
"""By release. The next release's tests pass on that release, so its list starts empty."""


def exclusions_in(folder):
    """Return the exclusions of the previous release whose files are below a folder."""
    listed = EXCLUSIONS.get(PREVIOUS_RELEASE, [])
    return [one for one in listed if one.path.startswith(f"{folder}/")]


def unmatched(exclusions, tree):
    """Return the exclusions that name no file of a tree, or no test of their file."""

    def matches(one):
        path = tree / one.path
        if one.test is None or not path.is_file():
            return path.is_file()
        name = one.test.partition("[")[0] if path.suffix == ".py" else one.test
        return any(form.format(name) in path.read_text() for form in (" {}(", '("{}"', " {}! {{"))

    return [one for one in exclusions if not matches(one)]
