"""The workflow that runs an agent, and which rules its journal was recorded by."""

import asyncio
from weakref import WeakKeyDictionary

import fusee

RUNS_PATCH, ENTER_PATCH = "fusee.pydantic-ai.runs", "fusee.pydantic-ai.enter"
_ANSWERS = WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, bool]]()


def workflow_context() -> fusee.Context:
    """Return the context of the workflow that runs the agent."""
    ctx = fusee.current_context()
    assert ctx is not None, "Pydantic AI dispatches operations only in workflow code"
    return ctx


def predates_patch(patch_id: str = RUNS_PATCH) -> bool:
    """Return whether a release without a patch has recorded the place of the first such call.

    The answer holds for the whole run of the workflow. A patch is tied to a position, so the first
    call must precede every await of Pydantic AI.
    """
    answers = _ANSWERS.setdefault(asyncio.get_running_loop(), {})
    if patch_id not in answers:
        answers[patch_id] = not workflow_context().patched(patch_id)
    return answers[patch_id]
