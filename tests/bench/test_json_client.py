"""The HTTP client of the comparison reads both forms of a body, and reuses its connection."""

import asyncio

import pytest

from bench.engines.json_client import JsonClient
from bench.engines.servers import HOST, ServerError

ANSWERS = [
    b"201 Created\r\ntransfer-encoding: chunked\r\n\r\nA\r\n[1, 2, 3, \r\n2\r\n4]\r\n0\r\n\r\n",
    b"200 OK\r\nContent-Length: 1\r\n\r\n7",
    b"503 Unavailable\r\nContent-Length: 4\r\n\r\nbusy",
]


def test_answers_follow_each_other_on_one_connection():
    async def serve(reader, writer):
        for answer in ANSWERS:
            await reader.readuntil(b"null")
            writer.write(b"HTTP/1.1 " + answer)
        writer.close()

    async def main():
        async with await asyncio.start_server(serve, HOST, 0) as server:
            client = JsonClient(server.sockets[0].getsockname()[1])
            assert await client.post("/", None) == [1, 2, 3, 4]
            assert await client.post("/", None) == 7
            with pytest.raises(ServerError, match="503.*busy"):
                await client.post("/", None)

    asyncio.run(main())
