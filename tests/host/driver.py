"""A host's program that follows docs/contribute/host-protocol.md, and imports nothing of Fusee."""

import itertools
import json
import queue
import random
import re
import subprocess
import sys
import threading
import time
import uuid
from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass

HANG_S = 120
ABSENT = object()
BATCHED = {"step", "sleep", "now", "random", "uuid", "patched", "search", "write", "status", "log"}


class Failure(Exception):
    """An error of the protocol. `options` are further fields of `finish` or `fail`."""

    def __init__(self, error, **options):
        super().__init__(error)
        self.error, self.options = error, options


class Cancelled(Exception):
    pass


class Stopped(Exception):
    pass


class Continue:
    def __init__(self, value):
        self.value = value


@dataclass(frozen=True)
class Number:
    """A number that is written with exactly these digits."""

    digits: str


def dumps(message):
    text = json.dumps(message, default=lambda number: f"<digits {number.digits}>")
    return re.sub(r'"<digits ([^>]+)>"', r"\1", text)


def error_of(exception):
    if isinstance(exception, Failure):
        return {"error": exception.error, **exception.options}
    return {"error": {"type": type(exception).__name__, "message": str(exception)}}


class Op:
    """Awaiting it suspends the task until its predicate is true."""

    def __init__(self, number, is_shielded):
        self.id, self.is_shielded, self.result = number, is_shielded, None

    def __await__(self):
        if self.result is None:
            yield lambda: self.result is not None
        if self.result == "cancelled":
            raise Cancelled
        if "error" in self.result:
            raise Failure(self.result["error"])
        return "timed out" if self.result.get("timed_out") else self.result.get("value")


class Until:
    def __init__(self, predicate):
        self.predicate = predicate

    def __await__(self):
        if not self.predicate():
            yield self.predicate


class Run:
    """One load of a run's code, and the `ctx` of its workflow."""

    def __init__(self):
        self.ops, self.functions, self.handlers, self.tasks, self.commands = {}, {}, {}, [], []

    def do(self, kind, **fields):
        is_omitted = kind == "step" and self.turn.get("omit_sites")
        if self.turn.get("needs_sites") or (self.turn.get("replaying") and not is_omitted):
            fields["site"] = "app:1 in flow"
        given = {name: value for name, value in fields.items() if value is not ABSENT}
        self.commands.append({"type": kind, **given})

    def op(self, kind, function=None, shield=False, **fields):
        op = Op(len(self.ops) + 1, shield)
        self.ops[op.id], self.functions[op.id] = op, function
        self.do(kind, id=op.id, **fields)
        return op

    def step(self, name, function, value=ABSENT, **options):
        return self.op("step", function, name=name, input=value, **options)

    def cancel(self, op):
        op.result = "cancelled"
        self.do("cancel", id=op.id)

    def draw(self, kind):
        new = {"now": self.turn["now"], "random": random.random(), "uuid": str(uuid.uuid4())}
        recorded = self.begin["recorded"].get(kind)
        value = recorded.pop(0) if recorded else new[kind]
        self.do(kind, value=value)
        return value

    def patched(self, name, retired=False):
        value = name in self.turn.get("patches", [name])
        self.do("patched", name=name, value=value, retired=retired)
        return value

    def on(self, kind, name, handler, validator=None):
        self.handlers[kind, name], self.handlers["validate", name] = handler, validator
        self.do(f"on_{kind}", name=name, validates=validator is not None)

    def take(self, turn, workflows):
        """Apply an event, run the tasks until all wait, and return the commands."""
        self.turn, event = turn, turn["event"]
        kind = event["type"]
        if kind == "begin":
            self.begin = event
            self._spawn(self._main(workflows[event["workflow"]], event))
        elif kind == "result":
            self.ops[event["id"]].result = event
        elif kind in ("cancel", "cancel_handler"):
            for op in list(self.ops.values()):
                if op.result is None and not op.is_shielded:
                    self.cancel(op)
        elif kind in ("signal", "update"):
            self._spawn(self._handle(self.handlers[kind, event["name"]], event))
        else:
            try:
                self.do("answer", value=self.handlers[kind, event["name"]](event["value"]))
            except Exception as error:
                self.do("answer", **error_of(error))
        while task := next((task for task in self.tasks if task[1]()), None):
            try:
                task[1] = task[0].send(None)
            except StopIteration:
                self.tasks.remove(task)
        commands, self.commands = self.commands, []
        return commands

    def _spawn(self, coroutine):
        self.tasks.append([coroutine, lambda: True])

    async def _main(self, workflow, event):
        try:
            value = await workflow(self, *([event["input"]] if "input" in event else []))
        except Cancelled:
            self.do("cancelled")
        except Exception as error:
            self.do("fail", **error_of(error))
        else:
            if isinstance(value, Continue):
                self.do("continue", input=value.value)
            else:
                self.do("return", value=value)

    async def _handle(self, handler, event):
        try:
            end = {"value": await handler(event["value"])}
        except Cancelled:
            end = {"cancelled": True}
        except Exception as error:
            end = error_of(error)
        self.do("handled", handler=event["handler"], **end)


class Attempt:
    """The second argument of a step's function."""

    def __init__(self, program, message):
        self.message, self._program = message, program
        self.stop, self.closing, self.written = threading.Event(), threading.Event(), queue.Queue()

    def send(self, kind, **fields):
        self._program.send(kind, token=self.message["token"], **fields)

    def write(self, stream, value):
        self.send("write", stream=stream, value=value)
        return self.written.get(timeout=HANG_S).get("error")

    def sleep(self, duration):
        """Wait in the virtual time of a simulation."""
        if self._program.ask("skip", duration=duration, token=self.message["token"])[0] != 200:
            raise Stopped

    def run(self, function):
        if clock_ms() >= self.message.get("until", float("inf")):
            self.send("finish", expired=True, clock=clock_ms())
            return
        try:
            end = {"value": function(self.message.get("input"), self)}
        except Stopped:
            end = {"stopped": True}
        except Exception as error:
            end = error_of(error)
        self.send("finish", **end)


def clock_ms():
    return time.monotonic() * 1000 + 5e9  # The host may assume nothing about its origin.


class Program:
    """Starts a host, and answers it from a thread."""

    arguments = ("-m", "fusee.cli", "host")

    def __init__(self, workflows, keeps_digits=False, steps=(), **fields):
        self.steps = {step.__name__: step for step in steps}
        self._parse_float = Number if keeps_digits else float
        self.workflows = {workflow.__name__: workflow for workflow in workflows or ()}
        self.runs, self.attempts, self.received = {}, {}, []
        self.most_turns_in_a_read = 0
        self.news, self._replies = queue.Queue(), defaultdict(queue.Queue)
        self._ids, self._lock = itertools.count(1), threading.Lock()
        command = [sys.executable, *self.arguments]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.hello = json.loads(self.process.stdout.readline())
        declared = None if workflows is None else [{"name": name} for name in self.workflows]
        self.send("open", **{"protocol": 1, "clock": clock_ms(), "workflows": declared, **fields})
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()
        self.first = self.news.get(timeout=HANG_S)

    def send(self, kind, **fields):
        self.write(dumps({"type": kind, **fields}).encode() + b"\n")

    def write(self, data):
        with self._lock:
            try:
                self.process.stdin.write(data)
                self.process.stdin.flush()
            except OSError, ValueError:
                pass  # The host has ended, which the reader reports.

    def _read(self):
        partial = b""
        while data := self.process.stdout.read1():
            *lines, partial = (partial + data).split(b"\n")
            messages = [json.loads(line, parse_float=self._parse_float) for line in lines]
            turns = sum(message["type"] == "turn" for message in messages)
            self.most_turns_in_a_read = max(self.most_turns_in_a_read, turns)
            for message in messages:
                self.received.append(message)
                self._take(message["type"], message)
        for attempt in self.attempts.values():
            attempt.stop.set()
        self.news.put({"type": "ended"})
        for replies in list(self._replies.values()):
            replies.put({"status": 0, "body": "EngineStopped"})

    def _take(self, kind, message):
        if kind == "turn":
            if message["event"]["type"] == "begin":
                self.runs[message["run"]] = Run()
            run = self.runs[message["run"]]
            commands = run.take(message, self.workflows)
            for event in message.get("next", ()):
                is_pending = event["id"] in run.ops and run.ops[event["id"]].result is None
                if not is_pending or any(one["type"] not in BATCHED for one in commands):
                    break
                self.send("commands", run=message["run"], commands=commands, more=True)
                commands = run.take({**message, "event": event}, self.workflows)
            self.send("commands", run=message["run"], commands=commands)
        elif kind == "evict":
            del self.runs[message["run"]]
        elif kind == "attempt":
            attempt = self.attempts[message["token"]] = Attempt(self, message)
            if "pool" in message:
                function = self.steps[message["name"]]
            else:
                function = self.runs[message["run"]].functions[message["id"]]
            threading.Thread(target=attempt.run, args=(function,), daemon=True).start()
        elif kind in ("stop", "closing"):
            getattr(self.attempts[message["token"]], kind).set()
        elif kind == "written":
            self.attempts[message["token"]].written.put(message)
        elif kind == "idle":
            self.on_idle()
        elif kind in ("reply", "chunk", "page"):
            self._replies[message["id"]].put(message)
        else:
            self.news.put(message)

    def on_idle(self):
        self.send("waiting")

    def ask(self, kind, **fields):
        """Return the status and the body of a reply. The body of events is their text."""
        replies = self._replies[number := next(self._ids)]
        self.send(kind, id=number, **fields)
        reply = replies.get(timeout=HANG_S)
        if reply.get("type") == "page":
            return 200, reply
        if not reply.get("more"):
            return reply["status"], reply["body"]
        text = ""
        while "text" in (chunk := replies.get(timeout=HANG_S)):
            text += chunk["text"]
        return reply["status"], text

    def call(self, method, path, body=None):
        status, answer = self.ask("call", method=method, path=path, body=body)
        assert status == 200, answer
        return answer

    def start(self, workflow, run_id, *value, **options):
        body = {"id": run_id, "workflow": workflow.__name__, **options}
        return self.call("POST", "/runs", {**body, "input": {"input": value[0]} if value else {}})

    def end(self, run_id):
        return self.call("GET", f"/runs/{run_id}/result?wait=100s")

    def result(self, run_id):
        end = self.end(run_id)
        assert end["status"] == "completed", end
        return end["result"]

    def close(self, **fields):
        self.send("close", **fields)
        return self.wait()

    def kill(self):
        self.process.kill()
        self.wait()

    def die(self):
        """Do what the death of the program does to the host."""
        with self._lock:
            self.process.stdin.close()
        return self.wait()

    def wait(self):
        code = self.process.wait(HANG_S)
        self._reader.join(HANG_S)
        self.process.stdout.close()
        with self._lock, suppress(OSError):  # It may have unsent bytes.
            self.process.stdin.close()
        return code
