"""Reject the event loop calls that workflow code may not make.

Sockets, threads, processes and signals would behave differently in every replay, so these calls are
never passed to the host's loop. Each raises `IllegalInWorkflow`, which names the line of user code
that made the call.
"""

import asyncio
import os
import sys
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, NoReturn

from fusee.base.errors import IllegalInWorkflow

_STDLIB = os.path.dirname(os.__file__) + os.sep
_FUSEE = os.path.dirname(os.path.dirname(os.path.abspath(__file__))) + os.sep
_INSTALLED = (f"{os.sep}site-packages{os.sep}", f"{os.sep}dist-packages{os.sep}")

REFUSED_IO = "fusee.refused_io"
"""The audit event with which the guard of effects can hold a run before such a call fails it."""
_TO_A_STEP = "move it into ctx.step(...)"
_NOT_YOURS = "the run's loop belongs to the engine"
_DURABLE_AGENTS = {
    "pydantic_ai": "give the agent FuseeDurability() of fusee.integrations.pydantic_ai",
    "agents": "pass the agent to durable() of fusee.integrations.openai_agents",
    "langgraph": "call run_graph() of fusee.integrations.langgraph",
}
"""By the package of a framework."""


def _callers() -> Iterator[FrameType]:
    """Yield the frames of the running task, innermost first, without those of Fusee."""
    frame: FrameType | None = sys._getframe(1)  # pyright: ignore[reportPrivateUsage]
    while frame is not None:
        if not frame.f_code.co_filename.startswith(_FUSEE):
            yield frame
        elif frame.f_code.co_qualname == "WorkflowLoop.turn":
            return  # The rest is the code that started the engine.
        frame = frame.f_back


def user_line() -> str:
    """Return the innermost location in user code as "file.py:41", or "" if there is none.

    Frames of installed packages are skipped in favour of the application that called them. If the
    application is installed too, or a package runs the task, the outermost installed frame is used.
    """
    installed = ""
    for frame in _callers():
        path = frame.f_code.co_filename
        if part := next((part for part in _INSTALLED if part in path), None):
            installed = f"{path.rpartition(part)[2]}:{frame.f_lineno}"
        elif not path.startswith((_STDLIB, "<frozen")):
            return f"{os.path.basename(path)}:{frame.f_lineno}"
    return installed


def _agent_hint() -> str:
    """Return how to make an agent durable, if its framework has made the running call."""
    for frame in _callers():
        path = frame.f_code.co_filename
        if any(part in path for part in _INSTALLED):
            package = frame.f_globals.get("__name__", "").partition(".")[0]
            if package in _DURABLE_AGENTS:
                return f". If this is an agent's run, {_DURABLE_AGENTS[package]}"
        elif not path.startswith((_STDLIB, "<frozen")):
            break
    return ""


def refuse(what: str, remedy: str = _TO_A_STEP) -> NoReturn:
    """Raise IllegalInWorkflow for `what`, naming the user's line."""
    line = user_line()
    if remedy == _TO_A_STEP:
        remedy += _agent_hint()
    raise IllegalInWorkflow(f"{what} in workflow code{f' at {line}' if line else ''}; {remedy}")


def _io_refusal(what: str) -> Callable[..., NoReturn]:
    def refused(loop: IllegalCalls, *args: Any, **kwargs: Any) -> NoReturn:
        caller = sys._getframe(1)  # pyright: ignore[reportPrivateUsage]
        sys.audit(REFUSED_IO, caller, what, _TO_A_STEP + _agent_hint())
        loop.refuse_call(what, _TO_A_STEP)

    return refused


def _refusal(what: str, remedy: str = _TO_A_STEP) -> Callable[..., NoReturn]:
    def refused(loop: IllegalCalls, *args: Any, **kwargs: Any) -> NoReturn:
        loop.refuse_call(what, remedy)

    return refused


_thread: Any = _refusal("a thread")
_socket: Any = _io_refusal("socket I/O")
_resolver: Any = _io_refusal("name resolution")
_subprocess: Any = _io_refusal("a subprocess")
_pipe: Any = _refusal("pipe I/O")
_signal: Any = _refusal("a signal handler")
_run_control: Any = _refusal("turning the loop", _NOT_YOURS)
_executor: Any = _refusal("an executor", _NOT_YOURS)


class IllegalCalls(asyncio.AbstractEventLoop):
    """An event loop that rejects every call that would reach outside the run."""

    def refuse_call(self, what: str, remedy: str) -> NoReturn:
        """Raise `IllegalInWorkflow` with a description of the call and what to do instead."""
        refuse(what, remedy)

    run_in_executor: Any = _thread

    add_reader: Any = _socket
    remove_reader: Any = _socket
    add_writer: Any = _socket
    remove_writer: Any = _socket
    create_connection: Any = _socket
    create_server: Any = _socket
    create_unix_connection: Any = _socket
    create_unix_server: Any = _socket
    create_datagram_endpoint: Any = _socket
    connect_accepted_socket: Any = _socket
    start_tls: Any = _socket
    sendfile: Any = _socket
    sock_recv: Any = _socket
    sock_recv_into: Any = _socket
    sock_recvfrom: Any = _socket
    sock_recvfrom_into: Any = _socket
    sock_sendall: Any = _socket
    sock_sendto: Any = _socket
    sock_connect: Any = _socket
    sock_accept: Any = _socket
    sock_sendfile: Any = _socket

    getaddrinfo: Any = _resolver
    getnameinfo: Any = _resolver

    subprocess_exec: Any = _subprocess
    subprocess_shell: Any = _subprocess
    connect_read_pipe: Any = _pipe
    connect_write_pipe: Any = _pipe

    add_signal_handler: Any = _signal
    remove_signal_handler: Any = _signal

    run_forever: Any = _run_control
    run_until_complete: Any = _run_control
    stop: Any = _run_control
    set_task_factory: Any = _refusal("a task factory", _NOT_YOURS)
    set_exception_handler: Any = _refusal("an exception handler", _NOT_YOURS)
    set_default_executor: Any = _executor
    shutdown_default_executor: Any = _executor
    set_debug: Any = _refusal("debug mode", _NOT_YOURS)
