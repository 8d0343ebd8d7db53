"""Probe a replica's health as a load balancer does, with one request on each connection."""

from __future__ import annotations

import asyncio
from http.client import HTTPConnection

from tests.support.waiting import until
from tests.support.web_token import authorization

TIMEOUT_S = 300.0


def probe(address: str, path: str, method: str = "GET") -> tuple[int, str]:
    """Return the code and the text of an answer. Blocks the thread."""
    connection = HTTPConnection(address, timeout=TIMEOUT_S)
    try:
        connection.request(method, path, headers=authorization())
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    finally:
        connection.close()


async def ask(address: str, path: str) -> tuple[int, str]:
    """The same while the test's loop goes on."""
    return await asyncio.to_thread(probe, address, path)


async def until_said(address: str, path: str, part: str) -> None:
    """Ask until the answer has a text in it."""
    await until(lambda: ask(address, path), lambda answer: part in answer[1])


async def until_code(address: str, path: str, code: int) -> str:
    """Ask until the answer has a code; return its text."""
    _, text = await until(lambda: ask(address, path), lambda answer: answer[0] == code)
    return text
