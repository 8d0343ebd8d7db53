"""The host records what a program's schemas do with values, and tells each replay."""

import pytest

from tests.host.driver import Program

pytestmark = pytest.mark.real


async def flow(ctx, schema):
    ctx.on("query", "ping", lambda _: "pong")
    await ctx.op("wait", name="order", schema=schema)
    await ctx.op("wait", name="end")


class ReportingProgram(Program):
    """Reports `effect` for the value of each wait, and notes the effects that the host sends."""

    def __init__(self, effect, **fields):
        self.effect, self.recorded, self.has_value = effect, [], False
        super().__init__([flow], **fields)

    def _take(self, kind, message):
        event = message.get("event", {})
        self.has_value = event.get("type") == "result"
        if self.has_value:
            self.recorded.append(event.get("effect"))
        if event.get("type") == "check":
            self.send("commands", run=message["run"], commands=[{"type": "answer"}])
        else:
            super()._take(kind, message)

    def send(self, kind, **fields):
        if kind == "commands" and self.has_value and self.effect:
            fields["effect"] = self.effect
        super().send(kind, **fields)


@pytest.mark.parametrize(
    ("schema", "first", "recorded", "second"),
    [
        pytest.param(0, "order", "order", "order", id="reported"),
        pytest.param(0, "order", "order", None, id="rolled back"),
        pytest.param(0, None, None, "order", id="upgraded with a schema"),
        pytest.param(None, None, "none", "none", id="upgraded without a schema"),
    ],
)
def test_a_replay_gets_the_effect_only_if_it_is_known(tmp_path, schema, first, recorded, second):
    program = ReportingProgram(first, dir=str(tmp_path))
    try:
        program.start(flow, "a", schema)
        program.call("POST", "/runs/a/signals/order", {"us": 1, "eu": 2})
        program.call("POST", "/runs/a/queries/ping")
        program.close()
        program = ReportingProgram(second, dir=str(tmp_path))
        program.call("POST", "/runs/a/queries/ping")
        assert program.recorded == [recorded]
    finally:
        program.kill()
