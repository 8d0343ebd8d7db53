"""Keep the names that a release has given the schemas of the OpenAPI document.

A generator makes a class of each name, and applications pass and test for those classes. A route
whose type has gained fields must therefore still name the schema that it had.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.web.api.typed_paths import COMPONENTS

if TYPE_CHECKING:
    from fusee.record.codec.schema_definitions import Schema


def keep_released_names(paths: Schema, schemas: Schema) -> None:
    """Describe a `RaisedError` as a `FailureInfo`, and let a retry take a `ReasonBody` too."""
    raised = schemas.pop("RaisedError")["properties"]
    for name in ("stack", "data"):
        text = f"The {name} of an SDK's error. Only a result and an error's cause have this field."
        schemas["FailureInfo"]["properties"][name] = {"description": text} | {
            key: value for key, value in raised[name].items() if key != "default"
        }
    for holder, name in (("ErrorResponse", "cause"), ("ResultResponse", "failure")):
        schemas[holder]["properties"][name]["anyOf"][0] = {"$ref": COMPONENTS + "FailureInfo"}
    retry = paths["/runs/{id}/retry"]["post"]["requestBody"]["content"]["application/json"]
    retry["schema"]["anyOf"].insert(1, {"$ref": COMPONENTS + "ReasonBody"})
