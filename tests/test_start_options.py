"""Every surface that starts runs offers the options of one list, apart from its stated gaps.

Each surface declares the options itself, for the sake of its types and its help. A new option
therefore fails here until every surface has it, or names it in `lacks`.
"""

import ast
import inspect
import re
import textwrap
from dataclasses import dataclass, replace
from pathlib import Path

import click
import pytest

import fusee
from fusee.cli.main import cli
from fusee.embed.schedules import Schedules, SyncSchedules
from fusee.embed.sync import SyncEngine
from fusee.host.messages.terms import ChildFields
from fusee.integrations.database import BaseDatabase
from fusee.web.api.routes.schedules import ScheduleBody
from fusee.web.api.routes.starts import StartBody, StartParameters

TYPESCRIPT = Path(__file__).parent.parent / "typescript" / "src"

OPTIONS = """
    on_conflict reuse version request_id search delay timeout timeout_grace memo headers
    queue queue_key priority queue_timeout debounce debounce_max wait_for_worker
"""
# A child's position identifies its start, and it inherits its headers.
NOT_FOR_CHILDREN = "request_id headers wait_for_worker timeout_grace"
NOT_FOR_SCHEDULES = """
    request_id wait_for_worker timeout_grace on_conflict reuse delay memo debounce debounce_max
"""
OF_CHILDREN = "close_policy on_cancel"
OF_SCHEDULES = "overlap catchup jitter pause_on_failure skip starts ends paused"


@dataclass(frozen=True)
class Surface:
    """The names that a surface declares. The other fields are words, like `OPTIONS`."""

    declared: set[str]
    lacks: str = ""
    indirect: str = ""
    """Start options that it takes in another form."""
    others: str = ""
    """Its names that are not start options."""

    def differences(self):
        offered = set(OPTIONS.split()) - {*self.lacks.split(), *self.indirect.split()}
        return self.declared ^ (offered | set(self.others.split()))


def keywords(method):
    return set(inspect.signature(method).parameters) - {"self"}


def python(cls, **gaps):
    """In Python, the value of `queue` carries the key."""
    return Surface(keywords(cls.options), indirect="queue_key", **gaps)


def fields(*structs):
    return {name for struct in structs for name in struct.__struct_fields__}


def flags(*words):
    command = cli
    for word in words:
        command = command.get_command(click.Context(command), word)
    given = [flag for one in command.params for flag in one.opts if flag.startswith("--")]
    return {flag[2:].replace("-", "_") for flag in given}


def own_flags(*words):
    """Return the flags of a command, without those that reach an engine or format the output."""
    common = flags("runs", "show") & flags("schedule", "list")
    spellings = {"run_timeout": "timeout", "header": "headers"}
    return {spellings.get(flag, flag) for flag in flags(*words) - common}


def interface(path, name):
    """Return the properties of a TypeScript interface, with those that it takes of `RunOptions`."""
    pattern = rf"^export interface {name}\b(.*?)\{{\n(.*?)^\}}"
    bases, body = re.search(pattern, (TYPESCRIPT / path).read_text(), re.M | re.S).groups()
    names = re.findall(r"^  (\w+)\??:", body, re.M) + re.findall(r'"(\w+)"', bases)
    inherited = interface("options.ts", "RunOptions") if "extends RunOptions" in bases else set()
    return inherited | {re.sub("([A-Z])", r"_\1", one).lower() for one in names}


SURFACES = {
    "engine": lambda: python(fusee.Engine),
    "sync engine": lambda: python(SyncEngine),
    "outbox": lambda: python(BaseDatabase),
    "HTTP": lambda: Surface(
        fields(StartBody, StartParameters),
        indirect="request_id",  # The header Idempotency-Key.
        others="workflow id input signal update wait wait_for_result",
    ),
    "command": lambda: Surface(
        own_flags("runs", "start"),
        lacks="search wait_for_worker",
        indirect="version",  # WORKFLOW@VERSION.
    ),
    "TypeScript": lambda: Surface(interface("client/client.ts", "StartOptions")),
    "child": lambda: python(
        fusee.Context,
        lacks=NOT_FOR_CHILDREN,
        others=f"{OF_CHILDREN} name retry read_only heartbeat limit pool pool_timeout at_most_once",
    ),
    "host child": lambda: Surface(fields(ChildFields), lacks=NOT_FOR_CHILDREN, others=OF_CHILDREN),
    "TypeScript child": lambda: Surface(
        interface("workflow/context.ts", "ChildOptions"), lacks=NOT_FOR_CHILDREN, others=OF_CHILDREN
    ),
    # These two declare `debounce` only to refuse it.
    "schedule": lambda: python(
        Schedules, lacks=NOT_FOR_SCHEDULES, others=f"{OF_SCHEDULES} debounce"
    ),
    "sync schedule": lambda: python(
        SyncSchedules, lacks=NOT_FOR_SCHEDULES, others=f"{OF_SCHEDULES} debounce"
    ),
    "HTTP schedule": lambda: Surface(
        fields(ScheduleBody),
        lacks=NOT_FOR_SCHEDULES,
        others=f"{OF_SCHEDULES} when workflow input reason",
    ),
    "command schedule": lambda: Surface(
        own_flags("schedule", "create"),
        lacks=f"{NOT_FOR_SCHEDULES} search",
        indirect="version",
        others=f"{OF_SCHEDULES} workflow input cron every offset at tz gap fold replace reason",
    ),
    "TypeScript schedule": lambda: Surface(
        interface("client/resources.ts", "ScheduleOptions"),
        lacks=NOT_FOR_SCHEDULES,
        others=f"{OF_SCHEDULES} reason",
    ),
}


@pytest.mark.parametrize("name", SURFACES)
def test_a_surface_has_the_listed_start_options(name):
    assert SURFACES[name]().differences() == set()


@pytest.mark.parametrize("cls", [SyncEngine, SyncSchedules])
def test_a_synchronous_view_passes_each_option_on(cls):
    nodes = ast.walk(ast.parse(textwrap.dedent(inspect.getsource(cls.options))))

    passed = {node.arg: ast.unparse(node.value) for node in nodes if isinstance(node, ast.keyword)}

    assert passed == {name: name for name in keywords(cls.options)}


@pytest.mark.parametrize(
    "planted", ["queue_timeout", "colour", "headers"], ids=["missing", "unlisted", "closed gap"]
)
def test_a_planted_difference_is_found(planted):
    child = SURFACES["child"]()

    assert replace(child, declared=child.declared ^ {planted}).differences() == {planted}
