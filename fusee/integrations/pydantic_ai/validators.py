"""Notices that the `args_validator` of a tool in a dynamic toolset has changed an argument.

Pydantic AI builds such a tool's arguments twice, in the validator's step and in the tool's, so the
tool never gets the change. It has no hook that sees them, so this module wraps a private function.
"""

from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from pydantic_ai.durable_exec import _toolset  # pyright: ignore[reportPrivateUsage]

from fusee.integrations.fingerprints import deep_fingerprints, first_change

ON_CHANGE: ContextVar[Callable[[str], None] | None] = ContextVar("fusee_validator", default=None)
"""In the step of such a validator, the function that gets the name of a changed argument."""
_run_args_validator = _toolset.run_args_validator


async def _run_and_compare(tool: Any, args: dict[str, Any], ctx: Any) -> None:
    report = ON_CHANGE.get()
    before = deep_fingerprints(args) if report else {}
    await _run_args_validator(tool, args, ctx)
    if report and (name := first_change(before, deep_fingerprints(args))):
        report(name)


_toolset.run_args_validator = _run_and_compare
