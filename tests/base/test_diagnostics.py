"""The catalogue of diagnostics, the rule for "only once", and the settings' policy."""

import ast
import re
from pathlib import Path

import pytest

from conformance.diagnostics import CASES
from fusee.base.diagnostics.catalogue import CATALOGUE, SUBJECTS
from fusee.base.diagnostics.entry import ALL, ERROR, WARNING, Finding
from fusee.base.diagnostics.policy import Policy
from fusee.base.diagnostics.tracker import CODES_MAX, SUBJECTS_MAX, Tally, Tracker
from fusee.base.durations import HOUR_US
from tests.support.children import ROOT

CATALOGUE_FOLDER = ROOT / "fusee/base/diagnostics"
SDK_SOURCES = {"typescript/src": "ts", "go": "go", "java/src/main": "java", "rust/src": "rs"}
REPORTING_CALLS = {"diagnose", "diagnose_or_refuse", "diagnose_definition", "Finding", "stops"}


def python_sources():
    paths = (ROOT / "fusee").rglob("*.py")
    return {path: path.read_text() for path in paths if path.parent != CATALOGUE_FOLDER}


def sdk_sources():
    for folder, extension in SDK_SOURCES.items():
        for path in (ROOT / folder).rglob(f"*.{extension}"):
            if not path.name.endswith("_test.go"):
                yield path.read_text()


def mistakes_in(source):
    """Return the codes that the catalogue lacks, and the warnings that have no code."""
    found = []
    for call in (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call)):
        name = getattr(call.func, "attr", getattr(call.func, "id", ""))
        first = call.args[0] if call.args else None
        if name in REPORTING_CALLS and isinstance(first, ast.Constant):
            found += [first.value] * (first.value not in CATALOGUE)
        is_level = name == "log" and first is not None and "WARNING" in ast.unparse(first)
        if (name in ("warning", "warn") and call.args) or is_level:
            found.append(ast.unparse(call))
    return found


@pytest.mark.style
def test_every_warning_of_the_package_has_a_code_of_the_catalogue():
    suspects = (
        (path, source)
        for path, source in python_sources().items()
        if re.search(r"diagnose|Finding|\.warn|WARNING", source)
    )

    found = {path.name: mistakes for path, source in suspects if (mistakes := mistakes_in(source))}

    assert found == {"run_log.py": ["self.log(logging.WARNING, message, *args)"]}  # `ctx.log`


@pytest.mark.parametrize(
    "line",
    [
        "LOGGER.warning('the disk is slow')",
        "LOGGER.log(logging.WARNING, 'the disk is slow')",
        "LOGGER.diagnose('slow-disk', 'the disk is slow')",
        "Finding('slow-disk', 'the disk is slow')",
    ],
)
def test_a_planted_warning_is_reported(line):
    assert len(mistakes_in(f"LOGGER.diagnose('failover', 'text')\n{line}")) == 1


@pytest.mark.style
def test_every_code_of_the_catalogue_is_in_use():
    source = "".join([*python_sources().values(), *sdk_sources()])

    assert set(CATALOGUE) - set(re.findall(r'"([a-z0-9-]+)"', source)) == set()


def test_each_entry_has_a_code_of_its_own_and_whole_sentences():
    entries = [entry for entries in SUBJECTS.values() for entry in entries]

    assert len(entries) == len(CATALOGUE)
    for entry in entries:
        assert re.fullmatch(r"[a-z]+(-[a-z]+)*", entry.code)
        assert (entry.cause[-1], entry.remedy[-1]) == (".", "."), entry.code


@pytest.mark.parametrize(
    ("policy", "actions"),
    [
        (Policy(is_strict=False), ("warn", "warn")),
        (Policy(), ("error", "warn")),
        (
            Policy(True, {"lossy-value": "ignore", "large-result": "error"}),
            ("ignore", "error"),
        ),
    ],
)
def test_strict_makes_errors_of_wrong_results_and_a_choice_outranks_it(policy, actions):
    assert (policy.action("lossy-value"), policy.action("large-result")) == actions


class Clock:
    now_us = HOUR_US

    def __call__(self):
        return self.now_us


@pytest.fixture
def clock():
    return Clock()


@pytest.fixture
def tracker(clock):
    return Tracker(Policy(actions={"failover": "ignore", "no-quorum": "error"}), clock)


def test_a_subject_is_logged_once_and_counted_each_time(tracker):
    findings = [Finding("changed-input", "text", run_key=key) for key in "aabcad"]

    logged = [line.run_key for line in map(tracker.note, findings) if line]

    assert logged == ["a", "b", "c", "d"]
    assert tracker.tallies() == [Tally("changed-input", 6, HOUR_US, ("d", "a", "c"))]


def test_an_ignored_code_is_neither_logged_nor_counted_and_an_error_has_its_level(tracker):
    lines = [
        tracker.note(Finding(code, "text")) for code in ("failover", "no-quorum", "backup-gap")
    ]

    assert [line and line.level for line in lines] == [None, ERROR, WARNING]
    assert {tally.code for tally in tracker.tallies()} == {"no-quorum", "backup-gap"}


def test_a_lasting_condition_is_logged_again_after_its_period(tracker, clock):
    logged_s = []
    for second in range(0, 1_500, 100):
        clock.now_us = HOUR_US + second * 1_000_000
        logged_s += [second] * bool(tracker.note(Finding("failing-step", "text", "charge")))

    assert logged_s == [0, 600, 1_200]


def test_a_flood_is_cut_off_for_an_hour_and_hides_no_other_code_or_quota(tracker, clock):
    def refused(host, quota="scanner"):
        return tracker.note(Finding("connection-refused", "text", host, quota=quota))

    lines = [line.text for host in range(50) if (line := refused(host))]

    assert lines == ["text"] * 31 + ["text\n  The log leaves out further such lines this hour"]
    assert refused(1, "member")
    assert tracker.note(Finding("changed-input", "text"))
    clock.now_us += HOUR_US
    assert (refused(1), bool(refused(40))) == (None, True)


def test_the_memory_of_subjects_and_of_unknown_codes_is_bounded(tracker, clock):
    for number in range(SUBJECTS_MAX + 1):
        clock.now_us += HOUR_US
        tracker.note(Finding("changed-input", "text", number))
    assert tracker.note(Finding("changed-input", "text", 1)) is None
    assert tracker.note(Finding("changed-input", "text", 0))

    assert all(tracker.note(Finding(f"new-{n}", "text")) for n in range(2 * CODES_MAX))

    assert len(tracker.tallies()) == CODES_MAX


def test_a_server_lists_each_finding_of_its_workers_once_and_does_not_count_it(tracker, clock):
    worker = Tracker(Policy(), clock)
    for key in "ab":
        worker.note(Finding("changed-input", "text", run_key=key))
        tracker.add_of_worker(worker.take_unsent())
        tracker.add_of_worker(worker.take_unsent())

    assert tracker.recent() == [Tally("changed-input", 2, HOUR_US, ("b", "a"))]
    assert tracker.tallies() == []


TESTS_OF = {
    "Python": ("tests", "test_*.py"),
    "TypeScript": ("typescript/test", "*.test.ts"),
    "Go": ("go", "*_test.go"),
    "Java": ("java/src/test", "*.java"),
    "Rust": ("rust/tests", "*.rs"),
}


def provoked_in(language):
    """Return the codes that the conformance suite provokes, or that a test of a language names."""
    folder, pattern = TESTS_OF[language]
    host, rust = ROOT / "tests/host", ROOT / "tests/rust"
    paths = {path for path in (ROOT / folder).rglob(pattern) if path.parent not in (host, rust)}
    paths |= set(rust.glob("*.py")) if language == "Rust" else set()
    found = set().union(*map(words_in, paths - {Path(__file__).resolve()}))
    return found | {case.code for case in CASES}


def words_in(path):
    return set(re.findall(r"[a-z]+(?:-[a-z]+)+", path.read_text()))


@pytest.mark.style
@pytest.mark.parametrize("language", ALL)
def test_each_code_has_a_test_in_each_language_that_its_entry_lists(language):
    promised = {entry.code for entry in CATALOGUE.values() if language in entry.languages}

    assert sorted(promised - provoked_in(language)) == []


def test_each_entry_about_a_programs_code_lists_its_languages():
    subjects = ("Workflow code", "Replays", "Databases and agents", "Other languages")

    assert [one.code for name in subjects for one in SUBJECTS[name] if not one.languages] == []
