"""Make bad lines: spoil a good message, or invent one from the published schema."""

import json

import msgspec

from fusee.host.messages.incoming import AnyMessage
from protocol.files import ROOT

SCHEMA = json.loads((ROOT / "protocol" / "host.schema.json").read_text())
DEFINITIONS = SCHEMA["$defs"]
PLACES = ("dir", "config", "settings", "replay", "work")
"""These fields name files and addresses, so no bad line adds or changes one."""
ENVELOPE = ("type", "run", "token", "id", "early", "more")
"""With one of these changed, a message may no longer answer what its original answers."""

# Each of these is JSON text as bytes, because many have no Python value.
STRINGS = [
    *(b'""', b'"a"', b'"main"', b'"1ms"', b'"-1s"', b'"1e999d"', b'"nan"', b'"$fusee"', b'"%s {}"'),
    *(b'"\\u0000"', b'"a\\nb\\r"', b'"a/../%ff"', b'"\\ud83d\\ude00"', '"\u2028é"'.encode()),
    *(b'"%s"' % (b"x" * 70_000), b'"%sd"' % (b"9" * 400), b'"fusee-schema-value-0"'),
]
BROKEN_STRINGS = [
    *(b'"\\ud800"', b'"\\udc00 and more"', b'"\\ud83d\\u0041"', b'"\\u12"', b'"\x00"'),
    *(b'"\xff"', b'"\xc3"', b'"\xed\xa0\x80"', b'"\xc0\xaf"'),
]
INTEGERS = [
    *(b"0", b"1", b"2", b"3", b"-1", b"-0", b"1" + b"0" * 400, b"9" * 5_000),
    *(b"%d" % (sign * 2**bits) for bits in (31, 32, 53, 63, 64) for sign in (1, -1)),
]
NUMBERS = [*INTEGERS, b"0.001", b"1.0", b"19.90", b"1E+3", b"1e18", b"1e308", b"1e400", b"1e-400"]
NESTED = [
    opening * depth + b"0" + closing * depth
    for depth in (65, 200, 480, 900, 50_000, 400_000)  # Only the last overflows a stack of 8 MiB.
    for opening, closing in ((b"[", b"]"), (b'{"cause":', b"}"))
]
OBJECTS = [
    *(b"{}", b"[]", b'{"a":1,"a":2}', b'{"\\ud800":1}', b'{"\xff":1}', b'{"":null}'),
    *(b'{"$fusee":1}', b'{"\\u0024fusee":["set",[[]]]}', b'{"$fusee":["object","os:system",{}]}'),
    *(b'{"$fusee":["exact",1,{}]}', b'{"time":"0000-00-00"}', b"[ 1 ,\t2\r]"),
]
WORDS = [b"null", b"true", b"false"]
GROUPS = [STRINGS, BROKEN_STRINGS, NUMBERS, NESTED, OBJECTS, WORDS]
_BY_TYPE = {
    "string": STRINGS,
    "integer": INTEGERS,
    "number": NUMBERS,
    "boolean": [True, False],
    "null": [None],
}
GARBAGE = [b"", b" ", b"\xef\xbb\xbf", b"NaN", b'"', b"\\", b"{", b"]", b",", b"\0", b"\xff", b"\n"]


_decode = msgspec.json.Decoder(AnyMessage).decode


class Members(list):
    """The keys and values of an object, among which a key may come twice."""


def text_of(node):
    if isinstance(node, bytes):
        return node
    if isinstance(node, dict | Members):
        pairs = node.items() if isinstance(node, dict) else node
        return b"{%s}" % b",".join(text_of(key) + b":" + text_of(one) for key, one in pairs)
    if isinstance(node, list):
        return b"[%s]" % b",".join(map(text_of, node))
    return json.dumps(node).encode()


def is_well_formed(line):
    try:
        _decode(line)
    except ValueError, RecursionError:
        return False
    return True


def extremes(schema, outer=()):
    """Yield each extreme value of a schema. An object has one at a time, in each of its fields."""
    if "$ref" in schema:
        if (name := schema["$ref"].rpartition("/")[2]) not in outer:
            yield from extremes(DEFINITIONS[name], (*outer, name))
    elif "anyOf" in schema:
        for choice in schema["anyOf"]:
            yield from extremes(choice, outer)
    elif "properties" in schema:
        fields = schema["properties"]
        usual = {key: "x" if fields[key]["type"] == "string" else 1 for key in schema["required"]}
        for key, field in fields.items():
            yield from ({**usual, key: one} for one in extremes(field, outer))
    elif "items" in schema:
        yield from ([one] for one in extremes(schema["items"], outer))
    elif "additionalProperties" in schema:
        yield from ({key: "x"} for key in STRINGS)
        yield from ({"x": one} for one in extremes(schema["additionalProperties"], outer))
    else:
        anything = [one for group in GROUPS for one in group]
        yield from schema.get("enum") or _BY_TYPE.get(schema.get("type"), anything)


def any_json(random):
    return random.choice(random.choice(GROUPS))


def invented(random, schema):
    """Return something of a schema's form, with extreme values in its fields."""
    if "$ref" in schema:
        return invented(random, DEFINITIONS[schema["$ref"].rpartition("/")[2]])
    if choices := schema.get("anyOf") or schema.get("oneOf"):
        return invented(random, random.choice(choices))
    if "properties" in schema:
        return {
            key: invented(random, one)
            for key, one in schema["properties"].items()
            if key in schema["required"] or (key not in PLACES and random.random() < 0.3)
        }
    if "const" in schema or "enum" in schema:
        return random.choice(schema.get("enum") or [schema["const"]])
    match schema.get("type"):
        case "array":
            return [invented(random, schema["items"]) for _ in range(random.randrange(3))]
        case "object":
            return {random.choice(STRINGS): invented(random, schema["additionalProperties"])}
        case "string":
            return random.choice(STRINGS if random.random() < 0.5 else STRINGS[:4])
        case "integer":
            return random.choice(INTEGERS if random.random() < 0.4 else INTEGERS[:4])
        case "number":
            return random.choice(NUMBERS)
        case "boolean":
            return random.random() < 0.5
        case "null":
            return None
    return any_json(random)


def spoiled(random, message):
    """Return a bad line, and whether it surely takes the place of the message."""
    is_open = message["type"] == "open"
    if not is_open and (chance := random.random()) < 0.2:
        if chance < 0.13:
            return text_of(invented(random, DEFINITIONS["ProgramMessage"])), False
        line = text_of(message)
        if chance < 0.15:
            return line, False
        at = random.randrange(len(line))
        rest = line[at + random.choice((0, 1, len(line))) :]
        return line[:at] + random.choice(GARBAGE) + rest, False
    key, changed = _changed(random, message, schema_of(message, "Message"))
    return text_of(changed), is_open or key not in ENVELOPE


def unreadable(random, message):
    """Like `spoiled`, with a field that is too deep or is no Unicode."""
    value = random.choice(random.choice([NESTED[-2:], BROKEN_STRINGS]))
    return text_of({**message, random.choice(["site", "value", "other"]): value}), False


def schema_of(node, suffix):
    return DEFINITIONS.get(str(node.get("type")).title().replace("_", "") + suffix, {})


def _changed(random, node, schema):
    """Return the key of an object that has changed, and a copy of the object."""
    declared = schema.get("properties", {})
    inner = [key for key, one in node.items() if one and isinstance(one, dict | list)]
    keys = inner if inner and random.random() < 0.7 else [*node, *declared]
    keys = [key for key in keys if key not in PLACES]
    # A bad envelope usually ends the host, and with it the case.
    key = random.choices(keys, [0.1 if key in ENVELOPE else 1 for key in keys])[0]
    chance = random.random()
    if chance < 0.03:
        return key, {other: one for other, one in node.items() if other != key}
    if chance < 0.1:
        return key, Members([*node.items(), (key, invented(random, declared.get(key, {})))])
    if key in inner and chance < 0.9:
        return key, {**node, key: _changed_inside(random, key, node[key])}
    if key in declared and chance < 0.85:
        return key, {**node, key: invented(random, declared[key])}
    return key, {**node, key: any_json(random)}


def _changed_inside(random, key, node):
    if isinstance(node, dict):
        return _changed(random, node, DEFINITIONS["Error"] if key == "error" else {})[1]
    items, at = list(node), random.randrange(len(node))
    if key == "commands" and random.random() < 0.4:
        items.insert(at + random.randrange(2), invented(random, DEFINITIONS["Command"]))
    elif isinstance(items[at], dict):
        items[at] = _changed(random, items[at], schema_of(items[at], "Command"))[1]
    else:
        items[at] = any_json(random)
    return items
