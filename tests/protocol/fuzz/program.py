"""A program without mistakes. Its subclasses replace some of its lines."""

import itertools
import time
from collections import deque

from tests.protocol.fuzz.hosts import Fault
from tests.protocol.fuzz.lines import text_of
from tests.protocol.fuzz.script import ERROR, RETURN, VALUE

_MESSAGES_PER_CALL_MAX = 5_000


class Program:
    """Opens a host, makes calls one at a time, and closes it.

    The workflow `main` sends `commands`, and then `end` once each operation has its result.
    """

    def __init__(self, calls):
        self.calls = iter(calls)
        self.commands, self.end = [], RETURN
        self.received = []
        self._ids = itertools.count(1_000)  # Invented calls have other IDs.
        self._awaited, self._awaited_since = None, 0
        self._loaded = {}
        """For each run that has not ended: how many results it waits for, and its end."""

    def run(self, host, directory):
        """Return once the host has ended its output."""
        self.host, self._directory = host, directory
        while (message := host.receive()) is not None:
            self.received.append(message)
            if len(self.received) > self._awaited_since + _MESSAGES_PER_CALL_MAX:
                raise Fault("it hangs: it sends messages without end, but no answer")
            getattr(self, f"_on_{message['type']}", lambda _: None)(message)

    def send(self, message):
        self.host.send(text_of(message))

    def chooses(self):
        """Return whether to use something that the protocol only offers."""
        return False

    def _on_hello(self, hello):
        workflows = [{"name": "main", "retention": "1d"}, {"name": "leaf", "queue": {"name": "q"}}]
        self.send(
            {
                "type": "open",
                "protocol": 1,
                "clock": time.monotonic() * 1000,
                "features": [one for one in hello["features"] if self.chooses()],
                "dir": self._directory,
                "workflows": workflows,
                "checked": [0] if self.chooses() else [],
                "limits": [{"name": "l", "size": 2}],
            }
        )

    def _on_opened(self, _):
        self._awaited, self._awaited_since = next(self._ids), len(self.received)
        call = next(self.calls, None)
        self.send({"type": "close"} if call is None else {**call, "id": self._awaited})

    def _on_reply(self, reply):
        if reply["id"] == self._awaited:
            self._on_opened(reply)

    def _on_idle(self, _):
        self.send({"type": "waiting"})

    def _on_turn(self, turn):
        events = deque([turn["event"], *turn.get("next", ())])
        while events:
            commands = self._commands_for(turn["run"], events.popleft())
            if commands:
                events.clear()
            more = {"more": True} if events else {}
            self.send({"type": "commands", "run": turn["run"], "commands": commands, **more})

    def _commands_for(self, run, event):
        match event["type"]:
            case "begin" if event["workflow"] != "main" or event["ordinal"] > 1:
                return [RETURN]
            case "begin":
                count = sum("id" in one for one in self.commands)
                self._loaded[run] = count, self.end
                return self.commands if count else [*self.commands, self._loaded.pop(run)[1]]
            case "result" if run in self._loaded:
                count, end = self._loaded.pop(run)
                if count == 1:
                    return [end]
                self._loaded[run] = count - 1, end
            case "cancel" if self._loaded.pop(run, None):
                return [{"type": "cancel", "id": 1}, {"type": "cancelled"}]
            case "signal" | "update":
                end = {"error": ERROR} if self.end["type"] == "fail" else {"value": VALUE}
                return [{"type": "handled", "handler": event["handler"], **end}]
            case "query" | "validate" | "check":
                return [{"type": "answer", "value": VALUE}]
        return []

    def _on_attempt(self, attempt):
        token, run = {"token": attempt["token"]}, attempt["run"]
        if attempt["name"] == "writes":
            self.send({"type": "heartbeat", **token, "details": VALUE})
            self.send({"type": "write", **token, "stream": "s", "value": VALUE})
        if "early" in attempt and attempt["name"] == "plain" and self.chooses():
            commands = self._commands_for(run, {"type": "result"})
            self.send({"type": "commands", "run": run, "early": True, "commands": commands})
        end = {"error": ERROR} if attempt["name"] == "fails" else {"value": VALUE}
        self.send({"type": "finish", **token, **end})
