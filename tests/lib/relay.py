"""A TCP relay that delays what it carries, like a long route."""

import asyncio
import contextlib
import threading
import time
from urllib.parse import urlsplit


async def carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, seconds: float) -> None:
    queue: asyncio.Queue[tuple[float, bytes] | None] = asyncio.Queue()

    async def receive() -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 18):
                queue.put_nowait((time.monotonic() + seconds, data))
        queue.put_nowait(None)

    receiving = asyncio.create_task(receive())
    with contextlib.suppress(OSError):
        while segment := await queue.get():
            await asyncio.sleep(segment[0] - time.monotonic())
            writer.write(segment[1])
            await writer.drain()
    receiving.cancel()
    writer.close()


def relay(front_url: str, back_url: str, round_trip_seconds: float) -> None:
    """Forwards connections from `front_url` to `back_url` until this process exits."""
    front, back = urlsplit(front_url), urlsplit(back_url)

    async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            back_reader, back_writer = await asyncio.open_connection(back.hostname, back.port)
        except OSError:
            return writer.close()
        seconds = round_trip_seconds / 2
        await asyncio.gather(carry(reader, back_writer, seconds), carry(back_reader, writer, seconds))

    loop = asyncio.new_event_loop()
    loop.run_until_complete(asyncio.start_server(accept, front.hostname, front.port))
    threading.Thread(target=loop.run_forever, daemon=True).start()
