"""A run is held if another build has lost the class as which it first saw an error (J-25)."""

import importlib
import shutil
import subprocess
import sys
from contextlib import asynccontextmanager
from itertools import count

import pytest

import fusee
from fusee import Context, workflow
from fusee.record.kinds import ErrorSeen
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

with_record = pytest.mark.since_level(7, "an older run does not record its classes")
CLASS = "class Declined(Exception): pass"
SHIM = """
def __getattr__(name):
    if name == "Declined":
        from .new import Declined
        return Declined
    raise AttributeError(name)
"""
MADE_LATER = """
def make():
    global Declined
    Declined = type("Declined", (Exception,), {})
    return Declined
"""
_numbers = count()


class Shop:
    """An application whose package a test deploys again and again."""

    def __init__(self, root):
        self.name, self.log, self.shipped = f"deployed_shop_{next(_numbers)}", [], []
        self._folder = root / self.name

    def unload(self):
        for name in [name for name in sys.modules if name.partition(".")[0] == self.name]:
            del sys.modules[name]

    def module(self, name):
        return importlib.import_module(f"{self.name}.{name}")

    @asynccontextmanager
    async def deployed(self, build, files, imports=None, *, make=None, wraps=None, **settings):
        """Open an engine whose workflow catches the class `Declined` of the module `imports`."""
        self.unload()
        shutil.rmtree(self._folder, ignore_errors=True)
        self._folder.mkdir()
        for name, source in {"__init__": "", **files}.items():
            (self._folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self._folder / f"{name}.py").write_text(source)
        importlib.invalidate_caches()
        declined = getattr(self.module(imports), "Declined", ()) if imports else ()

        async def check():
            error = (make or (lambda: self.module("old").Declined))()("no funds")
            raise wraps(error) if wraps else error

        async def ship():
            self.shipped.append(build)

        @workflow(name="order")
        async def order(ctx: Context) -> bool:
            try:
                await ctx.step("check", check)
            except Exception as error:
                parts = (error, error.__cause__, *getattr(error, "exceptions", ()))
                is_declined = any(isinstance(part, declined) for part in parts)
            await ctx.wait_for("go")
            if not is_declined:
                await ctx.step("ship", ship)
            return is_declined

        async with opened(order, log=self.log, build=build, **settings) as world:
            if not self.log:
                await world.engine.start(order, "o")
            await world.settle()
            yield world
        self.log = world.log

    async def begin(self, build="a", source=CLASS, imports="old", **options):
        async with self.deployed(build, {"old": source}, imports, **options) as world:
            return world.records(ErrorSeen)

    async def end(self, build, files, imports, **settings):
        """Return the run's result, or the reason of its hold."""
        async with self.deployed(build, files, imports, **settings) as world:
            run = world.engine.get("order", "o")
            if (await run.describe()).status == "running":
                await run.signal("go")
            await world.settle()
            return (await run.describe()).held or await world.finish(run.result())


@pytest.fixture
def shop(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    made = Shop(tmp_path)
    yield made
    made.unload()


def codes(caplog):
    return [text.rpartition("[")[2][:-1] for text in caplog.messages]


def caused(error):
    wrapper = RuntimeError("the check has failed")
    wrapper.__cause__ = error
    return wrapper


@pytest.mark.parametrize(
    ("files", "options"),
    [
        pytest.param({"new": CLASS}, {}, id="the module is gone"),
        pytest.param({"old": CLASS, "new": CLASS}, {}, id="the old file is left over"),
        pytest.param({"old": "# Declined", "new": f"from . import old\n{CLASS}"}, {}, id="moved"),
        pytest.param({"new": CLASS}, {"imports": None}, id="only the step imported it"),
        pytest.param({"new": CLASS}, {"wraps": caused}, id="a cause"),
        pytest.param({"new": CLASS}, {"wraps": lambda e: ExceptionGroup("", [e])}, id="a member"),
    ],
)
@with_record
@in_loop
async def test_a_lost_class_holds_the_run_until_it_has_an_alias(shop, files, options, caplog):
    await shop.begin(**options)

    assert await shop.end("b", files, "new") == "diagnostic:lost-error-class"
    assert f"as {shop.name}.old:Declined in build a" in caplog.text

    alias = f"\nimport fusee\nfusee.alias_error('{shop.name}.old.Declined', Declined)"
    assert await shop.end("c", {"new": CLASS + alias}, "new") is True
    assert not shop.shipped


@with_record
@in_loop
async def test_a_class_whose_converter_refuses_the_recorded_fields_is_lost(shop):
    def source(field):
        return f"""import fusee\n{CLASS}
fusee.register_type(
    Declined, encode=lambda e: {{"{field}": str(e)}}, decode=lambda d: Declined(d["{field}"])
)"""

    await shop.begin(source=source("text"))

    assert await shop.end("b", {"old": source("why")}, "old") == "diagnostic:lost-error-class"


@pytest.mark.parametrize(
    ("old", "new"),
    [
        pytest.param("from .new import Declined", f"{CLASS}\nfrom . import old", id="imported"),
        pytest.param("from .new import Declined", CLASS, id="in a module that nothing imports"),
        pytest.param(SHIM, f"{CLASS}\nfrom . import old", id="by __getattr__"),
    ],
)
@with_record
@in_loop
async def test_a_class_that_is_reachable_under_its_old_name_is_found(shop, old, new, caplog):
    await shop.begin()

    assert await shop.end("b", {"old": old, "new": new}, "new") is True
    assert not caplog.messages


@pytest.mark.parametrize(
    ("first", "second", "settings", "code"),
    [
        ("a", "b", {"diagnostics": {"lost-error-class": "warn"}}, "lost-error-class"),
        ("a", "a", {}, "missing-error-class"),
        ("a", None, {}, "missing-error-class"),
        (None, "b", {}, "missing-error-class"),
    ],
)
@with_record
@in_loop
async def test_an_accepted_or_unproven_loss_is_a_warning(
    shop, first, second, settings, code, caplog
):
    await shop.begin(first)

    assert await shop.end(second, {"new": CLASS}, "new", strict=False, **settings) is False
    assert codes(caplog) == [code]


@in_loop
async def test_a_moved_class_is_a_warning_for_a_run_of_any_level(shop, caplog):
    await shop.begin(None)

    assert await shop.end(None, {"old": CLASS, "new": CLASS}, "new", strict=False) is False
    assert codes(caplog) == ["missing-error-class"]


@in_loop
async def test_a_class_in_a_namespace_package_that_is_not_imported_yet_is_not_lost(shop, caplog):
    files = {"banks/__init__": "", "banks/north/errors": CLASS}
    async with shop.deployed("a", files, make=lambda: shop.module("banks.north.errors").Declined):
        pass

    assert await shop.end("b", files, None) is False
    assert not caplog.messages


@with_record
@in_loop
async def test_a_class_is_lost_if_its_package_has_become_a_module(shop):
    files = {"banks/__init__": "", "banks/errors": CLASS}
    async with shop.deployed("a", files, make=lambda: shop.module("banks.errors").Declined):
        pass

    assert await shop.end("b", {"banks": CLASS}, "banks") == "diagnostic:lost-error-class"


ORDER = """
import fusee
from errors import Declined

async def check():
    raise Declined()

@fusee.workflow
async def order(ctx: fusee.Context) -> None:
    try:
        await ctx.step(check)
    except Exception:
        pass
"""
RUN = """
import fusee, order
with fusee.Engine.open("data", workflows=[order.order]) as engine:
    engine.sync.run(order.order, "o")
"""


@pytest.mark.real
@pytest.mark.slow
def test_fusee_replay_fails_for_a_lost_class(tmp_path):
    def python(*arguments):
        command = [sys.executable, "-B", *arguments]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    (tmp_path / "order.py").write_text(ORDER)
    (tmp_path / "errors.py").write_text(CLASS)
    assert python("-c", RUN).returncode == 0
    (tmp_path / "order.py").write_text(ORDER.replace("from errors", "from faults"))
    (tmp_path / "errors.py").rename(tmp_path / "faults.py")

    replayed = python("-m", "fusee.cli", "replay", "data", "order:order", "--hash-seeds", "1")

    assert replayed.returncode == 1, replayed.stderr
    assert "as errors:Declined in build" in replayed.stdout


@in_loop
async def test_a_class_that_is_not_imported_yet_is_not_reported(shop, caplog):
    await shop.begin(imports=None)

    assert await shop.end("b", {"old": CLASS}, None, strict=True) is False
    assert not caplog.messages


@in_loop
async def test_a_class_that_a_function_makes_is_not_reported(shop, caplog):
    await shop.begin(source=MADE_LATER, make=lambda: shop.module("old").make())

    assert await shop.end("b", {"old": MADE_LATER}, "old", strict=True) is False
    assert not caplog.messages


@in_loop
async def test_a_local_class_and_a_built_in_one_are_not_recorded(shop):
    class Local(Exception):
        pass

    assert not await shop.begin(make=lambda: Local, wraps=caused)


@with_record
@in_loop
async def test_a_fork_keeps_what_its_source_has_seen(shop):
    await shop.begin()
    async with shop.deployed("a", {"old": CLASS}, "old") as world:
        await world.engine.get("order", "o").reset(to="go", new_id="fork")

    async with shop.deployed("b", {"new": CLASS}, "new") as world:
        assert world.held("fork").reason == "diagnostic:lost-error-class"


def test_an_alias_also_serves_is_error_and_refuses_bad_arguments():
    class Declined(Exception):
        pass

    fusee.alias_error("aliased_shop:Refused", Declined)

    assert fusee.is_error(Declined(), "aliased_shop.Refused")
    with pytest.raises(TypeError, match="a name and a class"):
        fusee.alias_error(Declined, "shop.Declined")
    with pytest.raises(ValueError, match="give the module"):
        fusee.alias_error("Declined", Declined)
