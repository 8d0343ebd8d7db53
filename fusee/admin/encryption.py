"""The command's side of payload encryption between the `fusee` command and an engine (EN-6).

A command that has the key encrypts its request, and gets an encrypted answer. A command without the
key can make only the calls that need none, and sees no data of the runs.
"""

from collections.abc import Callable

from fusee.admin import messages
from fusee.admin.messages import Answer, EncryptedMessage, Refusal, RefusalKind, Request
from fusee.api import encryption
from fusee.base.errors import DecodeError
from fusee.wire.frame import BadFrame
lazy from fusee.record.encryption.cipher import Cipher

_KEYLESS_MESSAGES = (
    messages.AskCount,
    messages.AskInfo,
    messages.FinalizeUpgrade,
    messages.AskRun,
    messages.AskRuns,
    messages.AskTree,
    messages.DeleteRun,
)


def needs_key(request: Request) -> bool:
    """Return whether a command's request or its answer has user data that cannot be left out."""
    if isinstance(request, messages.SendCall):
        return encryption.needs_key(request.request)
    if isinstance(request, messages.SendCalls):
        return any(map(encryption.needs_key, request.requests))
    return not isinstance(request, _KEYLESS_MESSAGES)


def ask_encrypted(
    cipher: Cipher | None, request: Request, ask: Callable[[Request], Answer]
) -> Answer:
    """Make a request through `ask`, encrypted if there is a cipher. Raises `DecodeError`.

    If the engine lacks the key, a request that needs no key is sent again without encryption.
    """
    if cipher is None:
        return ask(request)
    call = encryption.encrypt_call(cipher, messages.encode_message(request))
    answer = ask(EncryptedMessage(call))
    if isinstance(answer, EncryptedMessage):
        try:
            return messages.decode_answer(encryption.decrypt_reply(cipher, answer.data, call))
        except BadFrame as bad:
            text = f"cannot decode the answer ({bad}); use the Fusee release that the engine runs"
            raise DecodeError(text) from None
    not_read = RefusalKind.KEY_MISSING, RefusalKind.BAD_FRAME
    if isinstance(answer, Refusal) and answer.kind in not_read and not needs_key(request):
        return ask(request)
    return answer
