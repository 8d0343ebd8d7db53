"""Every kind of operation has a handler and traits, and no handler inherits a default."""

import pytest

from fusee.engine.ops import HANDLERS
from fusee.engine.ops.handler import OpHandler
from fusee.engine.ops.immediate import ImmediateHandler
from fusee.record.kinds import OP_TRAITS, OpKind


@pytest.mark.parametrize("kind", OpKind)
def test_every_kind_has_a_handler_that_agrees_with_its_traits(kind):
    is_never_pending = OP_TRAITS[kind].completes_at_call or kind is OpKind.UPDATE

    assert isinstance(HANDLERS[kind], ImmediateHandler) == is_never_pending


def test_no_method_of_a_handler_has_a_default():
    methods = {name for name in vars(OpHandler) if not name.startswith("_")}
    assert methods == OpHandler.__abstractmethods__
