"""The OpenAPI document names the schemas that a release named, each in the same place.

A generated client has a class for each name, so a program breaks if a route gets another one.
"""

import json
import subprocess
import sys

import pytest

from fusee.web.api.openapi import openapi_document
from tests.support.release import TYPESCRIPT_RELEASE, release_environment, unpack_release
from tests.support.waiting import HANG_S

PRINT_DOCUMENT = """
import json
from fusee.web.api.openapi import openapi_document
print(json.dumps(openapi_document("/")))
"""


def references_in(node, place=""):
    if isinstance(node, list):
        return {found for one in node for found in references_in(one, place)}
    if isinstance(node, dict):
        return {found for key in node for found in references_in(node[key], f"{place} {key}")}
    return {f"{place} {node}"} if place.endswith("$ref") else set()


@pytest.mark.real
def test_each_route_and_field_still_names_its_schema(tmp_path):
    source = unpack_release(tmp_path, TYPESCRIPT_RELEASE)
    command, environment = [sys.executable, "-c", PRINT_DOCUMENT], release_environment(source)
    printed = subprocess.check_output(command, env=environment, cwd=source, timeout=HANG_S)
    released, current = references_in(json.loads(printed)), openapi_document("/")
    renamed = json.loads(json.dumps(current).replace("/FailureInfo", "/Other"))

    assert released - references_in(current) == set()
    assert any("ResultResponse" in one for one in released - references_in(renamed))
