"""A server with the protocol of Redis that dies at a request: early_crash.py HOST PORT WORD ERROR.

The request is the first one that contains WORD. The server prints ERROR before it exits.
"""

import asyncio
import os
import sys

host, port, word, error = sys.argv[1:]
data = {}


def execute(name, key="", value="", *_):
    if word in f"{name} {key}":
        print(error, flush=True)
        os._exit(2)
    if name == "GET":
        return f"${len(data[key])}\r\n{data[key]}\r\n" if key in data else "$-1\r\n"
    if name == "SET":
        data[key] = value
    return {"SET": "+OK\r\n", "PING": "+PONG\r\n"}.get(name, "-ERR unknown command\r\n")


async def serve(reader, writer):
    while header := await reader.readline():
        words = []
        for _ in range(int(header[1:])):
            length = int((await reader.readline())[1:])
            words.append((await reader.readexactly(length + 2))[:-2].decode())
        writer.write(execute(*words).encode())
    writer.close()


async def main():
    await (await asyncio.start_server(serve, host, int(port))).serve_forever()


asyncio.run(main())
