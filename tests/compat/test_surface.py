"""Public names, parameters, commands, routes, settings and metrics stay, or the changelog says."""

from __future__ import annotations

from copy import deepcopy
from dataclasses import MISSING

import pytest
from msgspec.structs import replace

from fusee.runtime.config import SETTINGS
from fusee.web.api.openapi import openapi_document
from tests.compat.api import unlisted
from tests.compat.surface import (
    api_facts,
    breaks,
    current_facts,
    function_facts,
    recorded_facts,
    setting_facts,
)
from tests.support.release import (
    PREVIOUS_RELEASE,
    unpack_release,
)

LISTED = {
    "record_errors_on_close": "`record_errors_on_close`",
    "--unavailable-if": "`--unavailable-if`",
}


@pytest.mark.real
def test_the_changelog_lists_what_the_previous_release_offered_and_this_one_does_not(tmp_path):
    snapshot = "tests/compat/surface.txt"

    released = (unpack_release(tmp_path, PREVIOUS_RELEASE, snapshot) / snapshot).read_text()

    assert unlisted(breaks(set(released.splitlines()), current_facts()), LISTED) == []


def test_the_surface_is_recorded_for_the_next_release():
    assert sorted(current_facts() ^ recorded_facts()) == [], "run `python -m tests.compat.surface`"


@pytest.mark.parametrize(
    ("changed", "broken"),
    [
        (lambda run, wait=1, *, limit=0: None, []),
        (lambda run=None, wait=1: None, []),
        (lambda run: None, ["gone: f takes wait", "gone: f takes wait at position 1"]),
        (lambda run, *, wait=1: None, ["gone: f takes wait at position 1"]),
        (lambda run, wait: None, ["new: f takes wait, which is required"]),
        (lambda run, wait=1, *, limit: None, ["new: f takes limit, which is required"]),
    ],
)
def test_the_check_tells_an_addition_from_a_break(changed, broken):
    released = set(function_facts("f", lambda run, wait=1: None))

    assert breaks(released, set(function_facts("f", changed))) == broken


def recorded_breaks(word, facts):
    """Return what breaks if the recorded facts that begin with a word are replaced by others."""
    return breaks({fact for fact in recorded_facts() if fact.split()[0] == word}, set(facts))


@pytest.mark.parametrize(
    ("plant", "broken"),
    [
        (lambda paths, schemas: paths["/runs"].pop("get"), "gone: api GET /runs"),
        (
            lambda paths, schemas: paths["/runs"]["get"]["parameters"].pop(0),
            "gone: api GET /runs takes query query",
        ),
        (
            lambda paths, schemas: schemas["RunSummary"]["properties"].pop("held"),
            "gone: api GET /runs returns body.runs[].held",
        ),
        (
            lambda paths, schemas: schemas["RunSummary"]["properties"]["id"].update(type="integer"),
            "gone: api GET /runs returns body.runs[].id as string",
        ),
        (
            lambda paths, schemas: schemas["StartBody"]["properties"]["on_conflict"]["enum"].pop(0),
            "gone: api POST /runs takes body.on_conflict as 'fail'",
        ),
        (
            lambda paths, schemas: schemas["StartBody"]["required"].append("memo"),
            "new: api POST /runs takes body.memo, which is required",
        ),
        (
            lambda paths, schemas: schemas["Message"]["required"].append("value"),
            "new: api POST /runs takes body.signal.value, which is required",
        ),
    ],
)
def test_a_break_of_the_http_api_is_caught(plant, broken):
    document = deepcopy(openapi_document("/"))
    assert recorded_breaks("api", api_facts(document)) == []

    plant(document["paths"], document["components"]["schemas"])

    assert broken in recorded_breaks("api", api_facts(document))


def test_a_setting_that_is_removed_or_becomes_required_is_caught():
    settings = {**SETTINGS, "server.grace": replace(SETTINGS["server.grace"], default=MISSING)}
    del settings["server.lease"]

    found = recorded_breaks("configuration", setting_facts(settings.values()))

    assert "gone: configuration [server] takes lease" in found
    assert "gone: configuration [server] reads lease from FUSEE_SERVER_LEASE" in found
    assert "new: configuration [server] takes grace, which is required" in found
