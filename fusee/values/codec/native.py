"""Load the optional C module `_native`, and describe simple types to it (PV-8).

A *node* describes a type. Only a type that the Python code has found simple gets one. It is a tuple
that begins with its kind, and the empty tuple stands for a type that the module cannot take:

    ANY
    LEAF, an immutable class, the set of the allowed values or None
    DECIMAL, that class
    CALL, a generated function that returns the copy and the patch
    UNION, nodes by class, the node for any other class
    TAGGED, the node of an outermost model, the end of its details, the writer of its parts
    LIST, TUPLE or DICT, the node of the items
    OBJECT, a class, a list of `field`, `model_state` or None
"""

import sys
from collections.abc import Callable, Collection, Iterable
from decimal import Decimal
from importlib import import_module
from inspect import getattr_static, ismemberdescriptor
from typing import Any

from fusee.values.codec.exact import may_have_tag
from fusee.values.codec.scalars import write
from fusee.values.codec.validators import MODEL_STATE

type _Take = Callable[["Node", Callable[[Any], bytes], Any, bool], tuple[bytes, Any] | None]

Node = tuple[Any, ...]
MODULE = "fusee.values.codec._native"
NODES_VERSION = 1
"""Raise it here and in `_native.c` when the nodes change, since a clone may have an older build."""
ANY, LEAF, DECIMAL, CALL, UNION, TAGGED, LIST, TUPLE, DICT, OBJECT = range(10)
SEQUENCES: dict[type, int] = {list: LIST, tuple: TUPLE}
_OBJECT_METHODS = ("__new__", "__getattribute__")


def _load() -> _Take | None:
    if "t" in getattr(sys, "abiflags", ""):  # A free-threaded Python lacks the stable ABI.
        return None
    try:
        module = import_module(MODULE)
    except ImportError:
        return None
    return module.take if module.NODES_VERSION == NODES_VERSION else None


take = _load()
"""`take(node, write, value, copies)` returns the JSON and the copy of a value, or returns None or
raises. It is None if the module is not in use."""


def leaf(cls: type, choices: set[Any] | None = None) -> Node:
    """Return the node of an immutable class."""
    return (DECIMAL, cls) if cls is Decimal else (LEAF, cls, choices)


def container(kind: int, item: Node) -> Node:
    """Return the node of a list, a tuple or a dict."""
    return item and (kind, item)


def union(members: dict[type, Node], other: Node = ()) -> Node:
    """Return the node of a union."""
    return UNION, members, other


def field(name: str, key: str, node: Node) -> Node:
    """Return the entry of a field that has this key in JSON."""
    return sys.intern(name), write(key) + b":", write(name) + b":", node


def is_plain_class(cls: type, keys: Iterable[str]) -> bool:
    """Return whether an instance is only a `__dict__` and a model's slots, and no key is a tag."""
    slots = (getattr_static(cls, slot) for slot in MODEL_STATE[1:] if hasattr(cls, slot))
    is_ordinary = all(getattr(cls, name) is getattr(object, name) for name in _OBJECT_METHODS)
    return is_ordinary and all(map(ismemberdescriptor, slots)) and not may_have_tag(write([*keys]))


def model_state(cls: type, names: Collection[str]) -> Node:
    """Return the slots of a model, the set of its fields, and their sorted names with JSON."""
    slots = (getattr_static(cls, slot) for slot in MODEL_STATE[1:])
    return *slots, {*names}, tuple((name, write(name)) for name in sorted(names))
