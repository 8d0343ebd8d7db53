"""Keeps the values that the validation of a final output has generated, such as a new ID.

The SDK has no hook between that validation and its use, so this module wraps the method.
"""

from functools import wraps
from typing import Any

from agents import AgentOutputSchema, AgentOutputSchemaBase

from fusee.integrations.frameworks import recorded_output


def prepare_output(output_type: object) -> None:
    """Have workflow code record the outputs of an agent that has this `output_type`."""
    is_schema = isinstance(output_type, AgentOutputSchemaBase)
    cls: Any = output_type.__class__ if is_schema else AgentOutputSchema
    validate = cls.validate_json
    if hasattr(validate, "records_output"):
        return

    @wraps(validate)
    def validate_json(schema: Any, json_str: str) -> Any:
        try:
            output = validate(schema, json_str)
            return recorded_output(json_str, output, getattr(schema, "output_type", None))
        finally:
            del json_str  # The SDK keeps a refused answer out of the frames of its error.

    vars(validate_json)["records_output"] = True
    cls.validate_json = validate_json
