"""The text and JSON forms of each health page give the same verdict."""

from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.admin.health.checks import PROBES, Check, EngineStage, Vitals
from fusee.admin.health.pages import page_of

OPEN = Vitals(stage=EngineStage.OPEN, leads=True, has_quorum=True, lag_ms=0.0)
CLOSING = Vitals(stage=EngineStage.CLOSING, leads=True, has_quorum=True, lag_ms=0.0)


def test_a_page_has_a_line_for_each_check():
    page = page_of("primary", "", CLOSING)

    assert page.code == 503
    assert page.body.decode() == (
        "[+]loop ok\n[+]engine ok\n[-]serving failed: is closing, and accepts no new"
        " work\n[+]primary ok\n"
    )


def test_a_check_that_is_excluded_does_not_count_and_an_unknown_one_is_pointed_out():
    page = page_of("primary", "exclude=serving,lga", CLOSING)

    assert page.code == 200
    assert "[+]serving excluded: ok\n" in page.body.decode()
    assert page.body.decode().endswith('[!]there is no check "lga" to exclude\n')


@pytest.mark.parametrize("verbose", ["verbose", "verbose=1", "verbose=true"])
def test_the_verbose_parameter_of_kubernetes_changes_nothing(verbose):
    assert page_of("readyz", verbose, CLOSING) == page_of("readyz", "", CLOSING)
    assert page_of("primary", f"{verbose}&exclude=loop&exclude=serving", CLOSING).code == 200


@given(
    st.sampled_from(sorted(PROBES)),
    st.sampled_from([OPEN, CLOSING, Vitals(stage=EngineStage.BLANK)]),
)
def test_json_says_what_the_text_says(probe, vitals):
    text, data = page_of(probe, "", vitals), page_of(f"{probe}.json", "", vitals)

    said = json.loads(data.body)
    assert text.code == data.code == (200 if said["ok"] else 503)
    for line in text.body.decode().splitlines():
        name = line[3:].partition(" ")[0]
        assert said["checks"][name]["ok"] == line.startswith("[+]")


def test_the_status_is_told_whatever_it_is():
    page = page_of("status.json", "", Vitals(stage=EngineStage.OPENING, stopped="gone"))

    said = json.loads(page.body)
    assert page.code == 200
    assert (said["ok"], said["stage"], said["stopped"]) == (False, "opening", "gone")
    assert set(said["checks"]) == set(Check)
    assert said["probes"] == dict.fromkeys(PROBES, False)


@pytest.mark.parametrize(
    ("name", "query", "code", "text"),
    [
        (
            "healthz",
            "",
            404,
            "there are /livez /startupz /readyz /deployz /primary /backup /status",
        ),
        ("", "", 404, "no such page"),
        ("readyz", "max_lag=5", 400, "unknown parameter 'max_lag'"),
        ("backup", "max_lag_ms=-1", 400, "a whole number"),
        ("backup", "max_lag_ms=", 400, "a whole number"),
        ("backup", "&".join(["exclude=lag"] * 99), 400, "fields"),
    ],
)
def test_questions_that_nobody_answers_are_refused_with_the_way_out(name, query, code, text):
    page = page_of(name, query, OPEN)

    assert page.code == code
    assert text in page.body.decode()


@given(st.text(), st.text())
def test_no_question_breaks_a_page(name, query):
    assert page_of(name, query, OPEN).code in (200, 400, 404, 503)
