"""Serve a chat with an agent, and kill its process in the middle of an answer.

On a terminal, the demo prints the page's address and waits for you. Otherwise it asks and approves
by itself, and checks the result. To use a real model, set AGENT_MODEL_URL and AGENT_MODEL, and
AGENT_API_KEY if the server needs a key.
"""

from __future__ import annotations

import argparse
import os
import signal
import socket
import sqlite3
import sys
import threading
from contextlib import closing, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit
from uuid import uuid4

from cluster.local.ports import free_ports
from examples.agent.demo.model import StandIn
from examples.agent.demo.server import HOST, DemoError, Server
from examples.agent.demo.transcript import Transcript, say

QUESTION = "Order 1042 arrived broken. Please refund it."
KILL_AFTER_WORDS = 20


def watch(
    server: Server, chat: str, stand_in: StandIn | None, *, is_unattended: bool
) -> Transcript:
    """Print the chat, and kill the server in its first long answer."""
    transcript = Transcript()
    has_killed = stand_in.has_killed if stand_in else threading.Event()
    for event, data in server.follow(f"{chat}/events"):
        transcript.take(event, data)
        if len(transcript.words) >= KILL_AFTER_WORDS and not has_killed.is_set():
            say("agent", "".join(transcript.words) + "...")
            server.kill_and_restart()
            has_killed.set()
        if is_unattended:
            match data.get("value"):
                case {"kind": "approval", "id": str(approval_id)}:
                    server.put(f"{chat}/approvals/{approval_id}", is_approved=True)
                case {"kind": "done" | "error"}:
                    break
                case _:
                    pass
    return transcript


def count_refunds(directory: Path) -> int:
    with closing(sqlite3.connect(directory / "refunds.db")) as db, suppress(sqlite3.Error):
        return int(db.execute("SELECT count(*) FROM refunds").fetchone()[0])
    return 0


def check(server: Server, chat: str, stand_in: StandIn | None) -> int:
    """Hold the conversation without a user, print the checks, and return the exit code."""
    server.put(f"{chat}/questions/{uuid4()}", text=QUESTION)
    transcript = watch(server, chat, stand_in, is_unattended=True)
    checks = transcript.checks()
    checks["the order is refunded"] = count_refunds(server.directory) == 1
    if stand_in is not None:
        checks["of the model's 3 requests, only the one that was cut off ran again"] = (
            stand_in.requests == 4
        )
    print()
    for claim, holds in checks.items():
        say("ok" if holds else "FAILED", claim)
    if "done" in transcript.kinds and "tool" not in transcript.kinds:
        say("note", "The model called no tool. Choose one whose chat template supports tools.")
    return 0 if all(checks.values()) else 1


def kill_on_enter(server: Server) -> None:
    while os.read(sys.stdin.fileno(), 1024):  # A buffered read would hold a lock at exit.
        server.kill_and_restart()


def run(directory: Path, port: int, *, is_unattended: bool) -> int:
    chat_id = uuid4()
    stand_in = None if os.environ.get("AGENT_MODEL_URL") else StandIn()
    settings: dict[str, str] = {}
    if stand_in is not None:
        settings = {"AGENT_MODEL_URL": stand_in.url, "AGENT_MODEL": "stand-in", "no_proxy": HOST}
    model = "a scripted stand-in" if stand_in else os.environ["AGENT_MODEL"]
    print(f"Starting a support agent. Its model is {model}.\n", flush=True)
    with closing(Server(directory, port, settings)) as server:
        chat = f"/chats/{chat_id}"
        server.put(chat)
        if is_unattended:
            return check(server, chat, stand_in)
        print(f"  Open http://{HOST}:{port}/#{chat_id}\n")
        print("Ask for a refund there. The demo kills the server in the first long answer.")
        print('The link "Steps" takes the token in ~/.local/state/fusee/web-token as its password.')
        print("Press Enter to kill it at any other time, and Ctrl-C to end.\n", flush=True)
        threading.Thread(target=kill_on_enter, args=(server,), daemon=True).start()
        with suppress(KeyboardInterrupt):
            watch(server, chat, stand_in, is_unattended=False)
    return 0


def main() -> int:
    parser = argparse.ArgumentParser("python -m examples.agent", description=__doc__)
    parser.add_argument("--port", type=int, help="of the page (default: a free one)")
    parser.add_argument(
        "--unattended",
        action=argparse.BooleanOptionalAction,
        default=not (sys.stdin.isatty() and sys.stdout.isatty()),
        help="ask, approve and check without a user (default: only without a terminal)",
    )
    options = parser.parse_args()
    if options.port:
        try:  # Otherwise the demo would send its requests to the program that has the port.
            socket.create_server((HOST, options.port)).close()
        except (OSError, OverflowError) as error:
            parser.error(f"cannot listen on port {options.port}, so choose another: {error}")
    if url := os.environ.get("AGENT_MODEL_URL"):
        if urlsplit(url).scheme not in ("http", "https"):
            parser.error("AGENT_MODEL_URL must be a URL, such as http://127.0.0.1:11434/v1")
        if not os.environ.get("AGENT_MODEL"):
            parser.error("set AGENT_MODEL to the name of a model that AGENT_MODEL_URL serves")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Clean up as for Ctrl-C.
    try:
        with TemporaryDirectory(prefix="fusee-agent-") as directory:
            port = options.port or free_ports(1)[0]
            return run(Path(directory), port, is_unattended=options.unattended)
    except DemoError as error:
        print(f"The demo has stopped: {error}.", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
