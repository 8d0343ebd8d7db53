"""Report what a guard has seen, and stop the run's code if that is an error (GD-1, GD-3)."""

from itertools import takewhile
from types import FrameType

from msgspec.structs import replace

from fusee.base.diagnostics.entry import Finding
from fusee.base.diagnostics.policy import DiagnosticHold
from fusee.guards.callers import (
    fills_cache,
    is_generated_constructor,
    is_interruption,
    module_of,
    origin_of,
    workflow_stack,
)
from fusee.guards.exemptions import is_ignored, reaches_only_log
from fusee.lint.finding import Rule
from fusee.loop.evict import Evicted
from fusee.sdk.new_code import executes_new_code
from fusee.sdk.source import place_text
lazy from fusee.guards.reads import Read
lazy from fusee.sdk.activation import Activation

_EFFECT = "effect-in-workflow"


def check_read(run: Activation, frame: FrameType, read: Read, owner: str = "") -> None:
    """Handle a read at a frame of a run's turn. `owner` is the class whose default it becomes."""
    is_clock = read.kind == "clock"
    if run.loop.evicting or not executes_new_code(run.run_state, run.machine):
        return
    frames = workflow_stack(frame)
    proxies = list(takewhile(lambda one: origin_of(one) == "proxy", frames))
    if len(proxies) == len(frames) or origin_of(frames[len(proxies)]) != "application":
        return  # A library reads for its own purposes.
    name, instead = read.name, read.instead
    for proxy in proxies:
        module = module_of(proxy)
        if is_generated_constructor(proxy):
            owner = owner or type(proxy.f_locals.get("self")).__name__
        elif module in ("uuid", "secrets"):
            name, is_clock = f"{module}.{proxy.f_code.co_name}", False
            instead = "ctx.uuid4()" if module == "uuid" else "a step"
    rule = Rule.CLOCK if is_clock else Rule.RANDOMNESS
    if is_ignored(frames, rule) or reaches_only_log(frames):
        return
    what = "reads the clock" if is_clock else "draws a random value"
    how = f"the default factory {name} of {owner}" if owner else f"{name}()"
    remedy = f"pass that field, with a value from {instead}" if owner else f"use {instead}"
    site = _site(frames)
    text = f"{what} with {how} at {site}, so a replay would get another value; {remedy}"
    _report(run, frames, "clock-in-workflow" if is_clock else "random-in-workflow", text, rule)


def check_effect(run: Activation, frame: FrameType, what: str, remedy: str) -> None:
    """Handle an effect that a frame of a run's turn or eviction is about to have."""
    if not executes_new_code(run.run_state, run.machine):
        return
    frames = workflow_stack(frame)
    if not frames or origin_of(frames[0]) == "fusee" or _is_fusees(frames) or fills_cache(frames):
        return
    if not is_ignored(frames, Rule.IO):
        text = f"{what} at {_site(frames)}, and each replay would repeat that; {remedy}"
        _report(run, frames, _EFFECT, text, Rule.IO)


def _is_fusees(frames: list[FrameType]) -> bool:
    """Return whether Fusee, and not the application, has called the library that has an effect."""
    origins = (origin_of(frame) for frame in frames)
    return next((one for one in origins if one in ("application", "fusee")), "") == "fusee"


def _site(frames: list[FrameType]) -> str:
    """Name the application's innermost line, and its outermost if that is another."""
    own = [one for one in frames if origin_of(one) == "application"] or frames[-1:]
    inner, outer = (place_text((one.f_code, one.f_lineno)) for one in (own[0], own[-1]))
    return inner if inner == outer else f"{inner} (called from {outer})"


def _report(run: Activation, frames: list[FrameType], code: str, text: str, rule: Rule) -> None:
    machine, key = run.machine, run.run_state.key
    text = f"the code of run {key} {text}. To accept the line, end it with # fusee: ignore[{rule}]"
    finding = Finding(code, text, subject=_site(frames), run_key=key)
    # An older run is spared only what it has recorded, and this call is new.
    if not replace(machine.policy, spares_replays=False).stops(code):
        run.take_finding(finding)
    elif not is_interruption(frames):
        if not run.loop.evicting:
            machine.mismatch = machine.mismatch or DiagnosticHold(finding)
        raise Evicted  # The call does not happen.
