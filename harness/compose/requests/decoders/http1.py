"""Decodes HTTP/1.0 and HTTP/1.1 (RFC 9112)."""

from __future__ import annotations

import re
from collections import deque

from ..shapes import Exchange, Result, Shape, Undecodable
from .names import mask_name
from .streams import MALFORMED, Parser, StreamDecoder, check_pending

_METHODS = rb"GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS|TRACE|CONNECT|QUERY|PROPFIND|MKCOL|COPY|MOVE|PURGE"
_REQUEST_LINE = re.compile(rb"[\r\n]*([A-Z]{3,16}) (\S+) HTTP/1\.[01](?:\r\n|\Z)")
_STATUS_LINE = re.compile(rb"HTTP/1\.[01] (\d{3})")
_PATH = re.compile(rb"(?:\w+://[^/?#]*)?(/[^?#;]*)?")
_FRAMING = re.compile(rb"\r\n(content-length|transfer-encoding):([^\r]*)")
_WRITES = frozenset({b"POST", b"PUT", b"PATCH", b"DELETE"})
_CHUNKED = -1
_UNTIL_CLOSED = 1 << 62


def route_shape(method: bytes, target: bytes, max_names: int) -> Shape:
    """Return the shape of a request, without the host, the credentials and the query of its target."""
    match = _PATH.match(target)
    route = f"{method.decode()} {mask_name((match and match[1]) or b'/', max_names)}"
    return Shape(route, route, (), method in _WRITES)


def status_result(status: int) -> Result:
    return "error" if status >= 400 else "empty" if status in (204, 304) else "data"


class Http1Decoder(StreamDecoder):
    """Reports a message at the end of its headers, because the receiver can act without the body."""

    protocol = "HTTP"
    client_opening = re.compile(rb"(?:%b) [/*h]" % _METHODS)

    def __init__(self, max_names: int) -> None:
        self._pending: deque[Shape] = deque()
        super().__init__(max_names)

    def _parse_requests(self) -> Parser[None]:
        while True:
            head = yield b"\r\n\r\n"
            line = _REQUEST_LINE.match(head)
            if not line:
                raise Undecodable(MALFORMED)
            if line[1] == b"CONNECT":
                raise Undecodable("it is a tunnel")
            shape = route_shape(line[1], line[2], self._max_names)
            self._requests.append((shape, True))
            self._pending.append(shape)
            check_pending(len(self._pending))
            size = _body_size(head, 0)
            if size == _CHUNKED:
                yield from _skip_chunks()
            elif size:
                yield -size

    def _parse_responses(self) -> Parser[None]:
        while True:
            head = yield b"\r\n\r\n"
            line = _STATUS_LINE.match(head)
            if not line:
                raise Undecodable(MALFORMED)
            status = int(line[1])
            if status == 101:
                raise Undecodable("it switched to another protocol, such as WebSocket")
            if status < 200:
                continue
            # A server may send 408 without a request before it closes an idle connection.
            if self._pending:
                shape = self._pending.popleft()
                self._exchanges.append(Exchange(shape, status_result(status)))
                if status in (204, 304) or shape.label.startswith("HEAD "):
                    continue
            size = _body_size(head, _UNTIL_CLOSED)
            self.is_responding = True
            if size == _CHUNKED:
                yield from _skip_chunks()
            elif size:
                yield -size
            self.is_responding = False


def _body_size(head: bytes, default: int) -> int:
    size = default
    for name, value in _FRAMING.findall(head.lower()):
        if name == b"transfer-encoding":
            return _CHUNKED if value.rstrip().endswith(b"chunked") else default
        size = int(value)
        if size < 0:
            raise Undecodable(MALFORMED)
    return size


def _skip_chunks() -> Parser[None]:
    while size := int((yield b"\r\n").partition(b";")[0], 16):
        if size < 0:
            raise Undecodable(MALFORMED)
        yield -size - 2
    while (yield b"\r\n"):  # the trailers
        pass
