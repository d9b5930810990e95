"""What a hostile client does. Each attack runs until it is cancelled."""

import asyncio
import os
import struct

from http2 import (
    CONTINUATION, HEADERS, PING, RESET, SETTINGS, Client, connect, field, frame, head, hello, message, start,
)

PUT, RANGE, TXN, LOGIN = (
    "/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Txn", "/etcdserverpb.Auth/Authenticate",
)
# A client may send as much without waiting for the server.
LARGE_VALUES = 170
LARGE_VALUE_BYTES = 30_000


async def hold(writers):
    """Leaves connections as they are and never reads."""
    try:
        await asyncio.Event().wait()
    finally:
        for writer in writers:
            writer.transport.abort()


async def open_many(target, count, first_bytes=b""):
    writers = []
    for _ in range(count):
        try:
            _, writer = await asyncio.wait_for(connect(target), 2)
        except (OSError, asyncio.TimeoutError):
            break
        writer.write(first_bytes)
        writers.append(writer)
    return writers


async def half_puts(target):
    """One connection opens 3,000 puts, announces 2 MB for each, and sends 6 bytes."""
    _, writer = await connect(target)
    writer.write(hello())
    for stream in range(1, 6001, 2):
        writer.write(start(stream, PUT) + message(stream, b"\n\x01a\x12\x80\x80", announced=2 << 20, ends=False))
    await hold([writer])


async def silent(target):
    """1,500 connections say nothing."""
    host, port, _ = target
    await hold(await open_many((host, port, False), 1500))


async def half_hello(target):
    """1,500 connections stop in the middle of their first message."""
    host, port, has_tls = target
    client_hello = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + os.urandom(40)
    await hold(await open_many((host, port, False), 1500, client_hello if has_tls else hello()[:20]))


async def reconnect(target):
    """A thousand clients connect at once, read a key, and connect again."""

    async def one():
        while True:
            try:
                client = Client(*await connect(target))
                await client.call(RANGE, field(1, b"a"))
                client.close()
            except (OSError, EOFError):
                await asyncio.sleep(0.1)

    await asyncio.gather(*(one() for _ in range(1000)))


async def unread(target):
    """1,000 reads of 5 MB on ten connections, whose answers nobody takes."""
    writers = []
    for _ in range(10):
        _, writer = await connect(target)
        writer.write(hello(2**31 - 1))
        for stream in range(1, 201, 2):
            writer.write(start(stream, RANGE) + message(stream, field(1, b"large-") + field(2, b"large.")))
        writers.append(writer)
    await hold(writers)


async def again(target, make):
    """Sends `make(stream)` for one stream after the other, on a new connection whenever one ends."""
    while True:
        try:
            reader, writer = await connect(target)
            writer.write(hello())
            drain = asyncio.ensure_future(reader.read())
            for stream in range(1, 2**31, 2):
                writer.write(make(stream))
                if stream % 64 == 1:
                    await writer.drain()
                if drain.done():
                    break
        except OSError:
            pass
        await asyncio.sleep(0.01)


async def garbage(target):
    """Random bytes, on new connections."""
    while True:
        try:
            reader, writer = await connect(target)
            writer.write(hello() * (os.urandom(1)[0] % 2) + os.urandom(4096))
            await asyncio.wait_for(reader.read(), 1)
            writer.close()
        except (OSError, asyncio.TimeoutError):
            await asyncio.sleep(0.01)


async def resets(target):
    """Each request is cancelled at once."""
    body = field(1, b"a")
    await again(target, lambda n: start(n, RANGE) + message(n, body) + frame(RESET, 0, n, b"\0\0\0\x08"))


async def continuation(target):
    """Headers that never end."""
    more = frame(CONTINUATION, 0, 1, b"\0\x01a\x7f\x80\x01" + b"b" * 255)
    await again(target, lambda n: frame(HEADERS, 0, 1, head(RANGE)) if n == 1 else more)


async def settings(target):
    """Settings that each want an acknowledgement."""
    await again(target, lambda n: frame(SETTINGS, 0, 0, struct.pack(">HI", 3, n)) * 16)


async def pings(target):
    """Pings without an end."""
    await again(target, lambda n: frame(PING, 0, 0, b"01234567") * 16)


async def large_transaction(target):
    """Transactions with 3,600 sorted ranges over a thousand keys."""
    ranges = field(1, b"small-") + field(2, b"small.") + field(5, 1) + field(6, 3)
    inner = b"".join(field(2, field(1, ranges)) for _ in range(120))
    body = b"".join(field(2, field(4, inner)) for _ in range(30))
    while True:
        try:
            client = Client(*await connect(target))
            while True:
                await client.call(TXN, body)
        except (OSError, EOFError):
            await asyncio.sleep(0.01)


async def fill(target):
    """Writes the keys that the attacks read."""
    client = Client(*await connect(target))
    for n in range(LARGE_VALUES):
        await client.call(PUT, field(1, b"large-%03d" % n) + field(2, b"v" * LARGE_VALUE_BYTES))
    for n in range(1000):
        await client.call(PUT, field(1, b"small-%04d" % n) + field(2, b"v" * 100))
    client.close()


# Members speak another protocol, so whatever is more than a beginning is garbage to them.
PEER_PORT = [silent, half_hello, garbage, half_puts]
CLIENT_PORT = PEER_PORT + [resets, continuation, settings, pings, reconnect, unread, large_transaction]
# The rows of the performance page.
TITLES = {
    "none": "No attack",
    "silent": "1,500 silent connections",
    "half_hello": "1,500 connections with half a first message",
    "garbage": "Random bytes on new connections",
    "half_puts": "3,000 unfinished puts of 2 MB",
    "resets": "Requests that are cancelled at once",
    "continuation": "Endless headers",
    "settings": "A flood of HTTP/2 SETTINGS frames",
    "pings": "A flood of pings",
    "reconnect": "1,000 clients that keep reconnecting",
    "unread": "Unread responses, 1,000 of 5 MB",
    "large_transaction": "Large transactions, with 3,600 sorted ranges",
}
