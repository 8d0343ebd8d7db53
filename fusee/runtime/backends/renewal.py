"""How the renewer of a replica reaches the primary (RP-31): as the `fusee` command does."""

from contextlib import closing

from fusee.admin.messages import Refusal, SendCall, decode_answer, encode_message
from fusee.admin.status.poll import ReplicaConnection
from fusee.api.requests import PollStepsRequest
from fusee.base.errors import EngineError
from fusee.io.net.tls import Tls, TlsFiles
from fusee.wire.admin_messages import RunsAnswer, RunsRequest
lazy from fusee.wire.calls import StepPoll

ANSWER_S_MAX = 60.0
"""The renewer usually gives up sooner."""


async def renew_at_replica(files: TlsFiles | None, address: str, poll: StepPoll) -> None:
    """Send a poll to another replica, which forwards it. Raises `NoAnswer` or `EngineError`."""
    question = RunsRequest(encode_message(SendCall(PollStepsRequest(poll, has_key=True))))
    with closing(ReplicaConnection(address, None if files is None else Tls(files))) as connection:
        reply = await connection.ask(question, ANSWER_S_MAX)
    answer = decode_answer(reply.body) if isinstance(reply, RunsAnswer) else reply
    if isinstance(answer, Refusal) or answer is reply:
        raise EngineError(f"{address} refuses: {answer}")
