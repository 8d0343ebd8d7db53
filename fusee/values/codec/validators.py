"""Variants of a pydantic validator, built from an edited copy of its core schema.

A model's validators and constraints are meant for input. They may reject the model's own dump, or
a value that they accepted yesterday, such as a `FutureDatetime`. So stored values are read by a
variant without them. The edits are heuristics: the writer checks them by reading each value back.
"""

from functools import cache, partial
from importlib import import_module
from typing import Any, cast

NO_VALIDATORS = "no_validators"
"""The variant without the application's validators, and without constraints."""
NO_CONSTRAINTS = "no_constraints"
"""The variant that keeps the validators, for a model that cannot be read without them."""
NO_UNKNOWN_FIELDS = "no_unknown_fields"
"""The variant that rejects unknown fields, unless a model's config says what to do with them."""

CONSTRAINTS = frozenset(
    ("gt", "ge", "lt", "le", "multiple_of", "max_digits", "decimal_places", "now_op")
) | {"min_length", "max_length", "pattern"}
_NOT_SCHEMAS = frozenset(("default", "metadata", "serialization", "config", "expected", "function"))
FUNCTIONS = ("function-before", "function-after", "function-wrap")
_FIELD_SETS = ("model-fields", "dataclass-args", "typed-dict")
MODEL_STATE = ("__dict__", "__pydantic_fields_set__", "__pydantic_extra__", "__pydantic_private__")


class _BlankModel:
    """Takes a model's place in a schema, or pydantic would reuse the model's own validator."""

    __slots__ = MODEL_STATE


def build_variant(schema: Any, variant: str, *, is_simple: bool = False) -> Any:
    """Return the validator of a variant, or None if it would be the same as the original.

    For a simple schema (`model_snapshots`), pydantic makes the instances itself, which is faster.
    """
    editor = _Editor(variant, keeps_models=is_simple and _can_rebuild_models())
    edited = editor.edit(dict(schema), {})
    if not editor.is_changed:
        return None
    options = {"_use_prebuilt": False} if editor.keeps_models else {}
    return import_module("pydantic_core").SchemaValidator(edited, **options)


@cache
def _can_rebuild_models() -> bool:
    """Return whether pydantic can be told not to reuse the validators of models."""
    try:
        import_module("pydantic_core").SchemaValidator({"type": "any"}, _use_prebuilt=False)
    except TypeError:
        return False
    return True


class _Editor:
    """Copies a core schema, with the edits of one variant."""

    def __init__(self, variant: str, *, keeps_models: bool) -> None:
        self._variant = variant
        self.is_changed = False
        self.keeps_models = keeps_models

    def edit(self, part: Any, config: dict[str, Any]) -> Any:
        """Return the copy of any part of a schema. `config` is that of the enclosing class."""
        if type(part) in (list, tuple):
            items = [self.edit(item, config) for item in part]
            return items if type(part) is list else tuple(items)
        if type(part) is not dict:
            return part
        node = cast("dict[str, Any]", part)
        if not isinstance(node.get("type"), str):  # fields by name, or the choices of a union
            return {key: self.edit(item, config) for key, item in node.items()}
        if node["type"] == "model" and self._needs_constructor(node):
            return node
        config = node.get("config", config)
        copy = {k: v if k in _NOT_SCHEMAS else self.edit(v, config) for k, v in node.items()}
        return self._edit_node(copy, config)

    def _needs_constructor(self, model: dict[str, Any]) -> bool:
        if self._variant == NO_UNKNOWN_FIELDS and hasattr(model["cls"], "sqlmodel_update"):
            return False  # SQLModel's constructor takes the fields, and the result is discarded.
        is_row = model["cls"].model_config.get("table")
        return bool(is_row or (model.get("custom_init") and self._variant != NO_VALIDATORS))

    def _edit_node(self, node: dict[str, Any], config: dict[str, Any]) -> dict[str, Any]:
        kind = node["type"]
        ref = {"ref": node["ref"]} if "ref" in node else {}
        if kind == "model":
            if self.keeps_models:
                return node
            blank = {"type": kind, "cls": _BlankModel, "schema": node["schema"], "config": config}
            blank["root_model"] = node.get("root_model", False)
            function = {"type": "no-info", "function": partial(_model_from_blank, node["cls"])}
            return {"type": "function-after", "function": function, "schema": blank, **ref}
        if kind == "dataclass":  # Pydantic does not reuse the validator of a generic dataclass.
            node.setdefault("generic_origin", node["cls"])
        elif self._variant == NO_UNKNOWN_FIELDS:
            if kind in _FIELD_SETS and not config.get("extra_fields_behavior"):
                node["extra_behavior"] = node.get("extra_behavior") or "forbid"
                self.is_changed = True
        elif kind in FUNCTIONS and self._variant == NO_VALIDATORS and is_validator(node):
            self.is_changed = True
            return {"type": "chain", "steps": [node["schema"]], **ref}
        elif not kind.endswith("url") and not CONSTRAINTS.isdisjoint(node):
            self.is_changed = True
            return {key: item for key, item in node.items() if key not in CONSTRAINTS}
        return node


def nodes_of(part: Any) -> list[dict[str, Any]]:
    """Return all nodes of a core schema."""
    if type(part) in (list, tuple):
        return [node for item in part for node in nodes_of(item)]
    if type(part) is not dict:
        return []
    node = cast("dict[str, Any]", part)
    if not isinstance(node.get("type"), str):
        return nodes_of(list(node.values()))
    return [node, *nodes_of([item for key, item in node.items() if key not in _NOT_SCHEMAS])]


def is_validator(node: dict[str, Any]) -> bool:
    """Return whether a function is the application's validator, and not how a type is built."""
    function = node["function"]["function"]
    owner = getattr(function, "__self__", None)
    if hasattr(owner, "__pydantic_decorators__"):
        return True
    function = getattr(function, "func", function)
    package = str(getattr(function, "__module__", "")).partition(".")[0]
    return not (
        package in ("pydantic", "pydantic_core", "pydantic_extra_types")
        or isinstance(function, type)
        or hasattr(owner, "__get_pydantic_core_schema__")
        or node["schema"]["type"] == "is-instance"
    )


def _model_from_blank(cls: Any, blank: _BlankModel) -> Any:
    model = cls.__new__(cls)
    for name in MODEL_STATE:
        if hasattr(blank, name):
            object.__setattr__(model, name, getattr(blank, name))
    if cls.__pydantic_post_init__:
        model.model_post_init(None)
    return model
