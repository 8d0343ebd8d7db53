"""The base class of this collection's action plugins."""

from __future__ import annotations

from typing import Any, ClassVar

from ansible.plugins.action import ActionBase

from .errors import Refused


class Action(ActionBase):
    """Validate the arguments, call `perform`, and report `Refused` as a plain failure."""

    ARGUMENTS: ClassVar[dict[str, dict[str, Any]]] = {}
    _requires_connection = False

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result = super().run(tmp, task_vars)
        _, arguments = self.validate_argument_spec(self.ARGUMENTS)
        try:
            return result | {"changed": False} | self.perform(arguments, task_vars or {})
        except Refused as error:
            return result | {"failed": True, "msg": str(error)}

    def perform(self, arguments: dict[str, Any], variables: dict[str, Any]) -> dict[str, Any]:
        """Do the work and return the task's result."""
        raise NotImplementedError
