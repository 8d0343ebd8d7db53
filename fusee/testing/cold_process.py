"""Give each simulated process fresh copies of the workflow modules (`cold_process=True`).

    outside      the test's own modules     seen by the scenario and the stubs
    process 1    a copy of each module      seen by its workflows, also through sys.modules
    process 2    another copy

A real process starts with empty globals and caches, so a workflow that keeps state in them behaves
differently after a crash. A simulator that reused the test's modules would hide this bug.

The modules that define workflows are copied together: if one imports another, it gets that module's
copy. Modules that hold only steps or data are shared. While a process runs, its copies are in
`sys.modules`, so names resolve as usual. Values that pass between the process and the test are
encoded and decoded, as they would be between two real processes.
"""

import copy
import sys
from collections.abc import Callable, Generator, Iterable
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import Context
from importlib.util import module_from_spec
from operator import attrgetter
from types import ModuleType
from typing import Any, NamedTuple

from fusee.sdk.registry import Registry
from fusee.sdk.workflow import Workflow
from fusee.testing.world.host_loop import HostLoop
from fusee.testing.world.threads import SimThreads
from fusee.values.failure.decode import find_class
from fusee.values.failure.encode import decode_failure, encode_failure
from fusee.values.failure.recorded import name_of_class
lazy from fusee.io.host.thread_pool import OnResult
lazy from fusee.sdk.interceptors import Interceptor, InterceptorChain

Call = tuple[tuple[Any, ...], dict[str, Any]]
_MISSING = sentinel("_MISSING")


class ColdImporter:
    """Imports fresh copies of the modules that define the given workflows."""

    def __init__(
        self, workflows: Iterable[Workflow[Any, Any]], chain: InterceptorChain | None = None
    ) -> None:
        self._interceptors = [] if chain is None else chain.all
        self._workflows = list(workflows)
        for workflow in self._workflows:
            _check_importable(workflow)
        names = sorted({workflow.__module__ for workflow in self._workflows})
        self._originals = {name: sys.modules[name] for name in names}

    def life(self) -> ColdRegistry:
        """Import the modules for a new process, and return its workflows."""
        modules = ModuleCopies(self._originals)
        modules.enter()
        try:
            for name, original in self._originals.items():
                if name not in sys.modules:  # Another of the modules may have imported it.
                    _import_again(name, original)
            modules.adopt()
            copies = [_find(workflow) for workflow in self._workflows]
            interceptors = [_with_current_class(one) for one in self._interceptors]
        finally:
            modules.leave()
        return ColdRegistry(copies, modules, interceptors)


class _ModuleBinding(NamedTuple):
    """What a module's name refers to, in `sys.modules` and in the parent package."""

    module: ModuleType | None
    in_package: Any


class ModuleCopies:
    """The module copies of one process. They are in `sys.modules` between `enter` and `leave`."""

    def __init__(self, originals: dict[str, ModuleType]) -> None:
        self._names = tuple(originals)
        self._others: dict[str, _ModuleBinding] = {}
        for name, original in originals.items():
            # The package may bind the name to something else, such as the module's workflow.
            held = _package_of(name).get(name.rpartition(".")[2], _MISSING)
            self._others[name] = _ModuleBinding(None, _MISSING if held is original else held)
        self._depth = 0
        self._is_swapped = False
        """Whether this process's modules are in `sys.modules`."""

    def enter(self) -> None:
        """Put this process's modules into `sys.modules`. Calls may be nested."""
        self._depth += 1
        if self._depth == 1:
            self._swap()

    def leave(self) -> None:
        """Undo one `enter`."""
        self._depth -= 1
        if self._depth == 0:
            self._swap()

    @contextmanager
    def here(self) -> Generator[None]:
        """Use this process's modules for the duration of the block."""
        self.enter()
        try:
            yield
        finally:
            self.leave()

    def adopt(self) -> None:
        """Bind the copies in the parent packages, wherever the originals were bound."""
        for name in self._names:
            package, child = _package_of(name), name.rpartition(".")[2]
            if child and package.get(child, _MISSING) is _MISSING:
                package[child] = sys.modules[name]

    def inside(self, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        """Call a function with this process's modules in place."""
        self.enter()  # Not the context manager: it assigns to exceptions, which may be frozen.
        try:
            return function(*args, **kwargs)
        finally:
            self.leave()

    def outside(self, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        """Call a function of the test from this process, with the test's modules in place."""
        self._swap()
        try:
            return function(*args, **kwargs)
        finally:
            self._swap()

    def released(self, function: Callable[[], None]) -> None:
        """Call a function that runs the simulation, as if nothing had entered this process."""
        depth, was_swapped, self._depth = self._depth, self._is_swapped, 0
        if was_swapped:
            self._swap()
        try:
            function()
        finally:
            self._depth = depth
            if was_swapped:
                self._swap()

    def _swap(self) -> None:
        self._is_swapped = not self._is_swapped
        for name, other in self._others.items():
            package, child = _package_of(name), name.rpartition(".")[2]
            present = _ModuleBinding(sys.modules.pop(name, None), package.pop(child, _MISSING))
            if other.module is not None:
                sys.modules[name] = other.module
            if other.in_package is not _MISSING:
                package[child] = other.in_package
            self._others[name] = present


class ColdRegistry(Registry):
    """The workflows of one process, defined by its own module copies."""

    def __init__(
        self,
        workflows: Iterable[Workflow[Any, Any]],
        modules: ModuleCopies,
        interceptors: Iterable[Interceptor] = (),
    ) -> None:
        super().__init__(workflows, interceptors=interceptors)
        self.modules = modules

    def call(self, workflow: Workflow[Any, Any], version: str | None, given: Call) -> Call:
        """Convert start arguments to this process's classes. Raises the same errors as `start`."""
        copy = self.find(workflow.name, version or workflow.version)
        if copy is None or copy is workflow:
            return given
        return copy.signature.decode_call(workflow.signature.check(*given))


class ColdLoop(HostLoop):
    """The event loop of a process that has its own module copies."""

    def __init__(self, modules: ModuleCopies, *args: Any) -> None:
        super().__init__(*args)
        self.modules = modules

    def turn(self) -> None:
        """Run the ready callbacks with this process's modules in place."""
        with self.modules.here():
            super().turn()


class ColdThreads(SimThreads):
    """The thread pool of a process that has its own module copies."""

    def __init__(self, modules: ModuleCopies, *args: Any) -> None:
        super().__init__(*args)
        self.modules = modules

    def submit(
        self,
        function: Callable[[], Any],
        context: Context,
        on_done: OnResult,
        on_start: Callable[[], None] | None = None,
    ) -> object:
        """Like `SimThreads.submit`, but with this process's modules in place."""
        return super().submit(lambda: self.modules.inside(function), context, on_done, on_start)


def make_loop(registry: Registry, *args: Any) -> HostLoop:
    """Return the event loop for a process with these workflows."""
    if isinstance(registry, ColdRegistry):
        return ColdLoop(registry.modules, *args)
    return HostLoop(*args)


def make_threads(registry: Registry, *args: Any) -> SimThreads:
    """Return the thread pool for a process with these workflows."""
    if isinstance(registry, ColdRegistry):
        return ColdThreads(registry.modules, *args)
    return SimThreads(*args)


def modules_of(registry: Registry) -> AbstractContextManager[None]:
    """Return a context manager that puts the registry's module copies, if any, in place."""
    return registry.modules.here() if isinstance(registry, ColdRegistry) else nullcontext()


def as_current_class(error: BaseException) -> BaseException:
    """Convert an exception to the class that has its name in the current modules."""
    cls = type(error)
    here = find_class(name_of_class(cls))
    if here is None or here is cls:
        return error
    return decode_failure(encode_failure(error))


def _with_current_class(interceptor: Interceptor) -> Interceptor:
    """Return an interceptor that uses the current modules' globals, such as a context variable."""
    cls = type(interceptor)
    try:
        here = attrgetter(cls.__qualname__)(sys.modules[cls.__module__])
    except AttributeError, KeyError:  # The class is defined inside a function.
        return interceptor
    if here is cls:
        return interceptor
    copied = copy.copy(interceptor)
    object.__setattr__(copied, "__class__", here)
    return copied


def _package_of(name: str) -> dict[str, Any]:
    package = sys.modules.get(name.rpartition(".")[0])
    return {} if package is None else vars(package)


def _import_again(name: str, original: ModuleType) -> None:
    spec = original.__spec__
    assert spec is not None
    assert spec.loader is not None
    module = sys.modules[name] = module_from_spec(spec)
    spec.loader.exec_module(module)


def _check_importable(workflow: Workflow[Any, Any]) -> None:
    name, module = workflow.fn.__qualname__, sys.modules.get(workflow.__module__)
    why = ""
    if "<locals>" in name:
        why = f"{name} is defined inside a function"
    elif module is None or module.__spec__ is None or module.__spec__.loader is None:
        why = f"{workflow.__module__} is not a module that was imported"
    elif _find(workflow) is not workflow:
        why = f"another workflow has its name in {workflow.__module__}"
    if why:
        raise ValueError(
            f"Faults(cold_process=True) imports the module of workflow {workflow.name!r} "
            f"again for each process, but {why}; define it at the top of a module that can be "
            "imported"
        )


def _find(workflow: Workflow[Any, Any]) -> Workflow[Any, Any]:
    """Return the counterpart of a workflow in the currently installed copy of its module."""
    same = (workflow.name, workflow.version, workflow.fn.__qualname__)
    found: Workflow[Any, Any]
    for found in vars(sys.modules[workflow.__module__]).values():
        if isinstance(found, Workflow) and (  # pyright: ignore[reportUnnecessaryIsInstance]
            (found.name, found.version, found.fn.__qualname__) == same
        ):
            return found
    raise ValueError(
        f"module {workflow.__module__} does not define workflow {workflow.name!r} when it is "
        "imported again; define it at the top of the module"
    )
