"""The HTTP API finds runs by the exact values of their search attributes."""

import json
from urllib.parse import urlencode

from tests.support.web import TEA, served_api
from tests.web.test_bulk_api import finished

NAME = "x' OR run > 0 OR id = '"
SEARCH = {
    "Customer": NAME,
    "Total": 5.0,
    "Tags": ["a", "b"],
    "Due": {"time": "2030-01-01T00:00:00Z"},
}


def find(api, route, match, **others):
    return api.get(f"/{route}?{urlencode({'match': json.dumps(match), **others})}")


def test_lists_counts_and_bulk_calls_match_exactly_also_before_any_run_has_the_attribute():
    with served_api() as api:
        api.start_cart("other")
        assert find(api, "count", SEARCH).json["total"] == 0
        assert find(api, "runs", SEARCH).json["runs"] == []
        assert finished(api, "cancel", {"match": SEARCH})["total"] == 0

        for name in "ab":
            body = {"id": name, "workflow": "cart", "input": {"first": TEA}, "search": SEARCH}
            api.post("/runs", body)

        first = find(api, "runs", SEARCH, limit=1).json
        second = find(api, "runs", dict(reversed(SEARCH.items())), cursor=first["cursor"]).json
        assert [run["id"] for run in first["runs"] + second["runs"]] == ["b", "a"]
        assert find(api, "count", {"Total": 5, "Tags": ["b"]}).json["total"] == 2
        assert find(api, "count", {"Customer": "x"}).json["total"] == 0
        assert finished(api, "pause", {"match": SEARCH, "query": "id != 'a'"})["done"] == 1


def test_a_bad_match_is_refused_and_never_selects_every_run():
    with served_api() as api:
        api.start_cart()

        for match in ("anna", {"Customer": None}, {"Tags": []}, {"no name": 1}, {"Total": 2**70}):
            assert find(api, "count", match).status == 400
        for body in ({"match": {}}, {"match": SEARCH, "runs": []}):
            assert api.post("/bulk/cancel", body).status == 400
