"""Replace the forms of schemas that generators of clients refuse or misread.

The tests try openapi-python-client and openapi-typescript.
"""

from fusee.values.codec.plan import class_of
from fusee.values.codec.schema_definitions import Schema, identifier_of, parts_of, properties_of


def adapt_classes(classes: dict[str, Schema]) -> None:
    """Adapt the schemas of an application's classes, and give each a title of its own.

    A generator names a class after its title, and drops all but one of those that share a name.
    """
    taken = set(map(identifier_of, classes))
    for name, schema in classes.items():
        schema["title"] = name
        adapt_schema(schema)
        for key, member in properties_of(schema).items():
            # The choices of `Order.status` become a class `OrderStatus`.
            if "enum" in member or member.get("type") == "object":
                while identifier_of(name + member.get("title", key)) in taken:
                    member["title"] = member.get("title", key) + " Value"


def adapt_schema(schema: Schema) -> None:
    """Adapt a schema and those inside it."""
    for part in parts_of(schema):
        if part.get("type") == "object" and "properties" not in part:  # It would be read as empty.
            part.setdefault("additionalProperties", True)
        if part.get("items") is False:  # The `maxItems` of a tuple implies it.
            del part["items"]
        if isinstance(part.get("default"), list | dict) and part["default"]:
            del part["default"]  # A client need not know it, and cannot build an object from it.
        if "enum" in part:
            _adapt_choices(part)


def _adapt_choices(schema: Schema) -> None:
    """Only texts or only integers can become the members of a generated enum."""
    kinds = {class_of(value) for value in schema["enum"] if value is not None}
    if kinds not in ({str}, {int}, set[type]()):
        values = schema.pop("enum")
        schema.pop("type", None)
        if not kinds & {list, dict}:
            schema["anyOf"] = [{"type": "null"} if x is None else {"const": x} for x in values]
