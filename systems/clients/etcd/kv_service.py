"""Client for etcd's key-value service over native gRPC, which costs a member a third less CPU than
the gateway.
"""

from __future__ import annotations

import asyncio
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.message import DecodeError

from ....harness.api.capabilities import DefiniteFailure
from ....harness.api.node import Address
from .gateway import DEFINITE_ERRORS, translate_errors
from .grpc_connection import GrpcConnection, GrpcError

COMPARE_VERSION = 0
COMPARE_VALUE = 3
"""Values of `Compare.target`."""
SCHEMA: dict[str, dict[str, tuple[int, str]]] = {
    "ResponseHeader": {"revision": (3, "int64")},
    "KeyValue": {"mod_revision": (3, "int64"), "value": (5, "bytes")},
    "RangeRequest": {"key": (1, "bytes"), "serializable": (7, "bool")},
    "RangeResponse": {"kvs": (2, "repeated KeyValue")},
    "PutRequest": {"key": (1, "bytes"), "value": (2, "bytes")},
    "PutResponse": {"header": (1, "ResponseHeader")},
    "DeleteRangeRequest": {"key": (1, "bytes")},
    "DeleteRangeResponse": {},
    "Compare": {"target": (2, "int32"), "key": (3, "bytes"), "version": (4, "int64"), "value": (7, "bytes")},
    "RequestOp": {"request_put": (2, "PutRequest")},
    "TxnRequest": {"compare": (1, "repeated Compare"), "success": (2, "repeated RequestOp")},
    "TxnResponse": {"succeeded": (2, "bool")},
    "HashKVRequest": {},
    "HashKVResponse": {"header": (1, "ResponseHeader"), "hash": (2, "uint32")},
}
"""The number and type of each field of etcd's `rpc.proto` that the clients use."""


def _build_message_classes() -> dict[str, Any]:
    """Build the classes with proto2 syntax, which also sends a field whose value is zero."""
    file = descriptor_pb2.FileDescriptorProto(name="rpc.proto", syntax="proto2")
    types = descriptor_pb2.FieldDescriptorProto
    for name, fields in SCHEMA.items():
        message = file.message_type.add(name=name)
        for field_name, (number, declaration) in fields.items():
            repeated, _, kind = declaration.rpartition(" ")
            label = types.LABEL_REPEATED if repeated else types.LABEL_OPTIONAL
            field = message.field.add(name=field_name, number=number, label=label)
            if kind in SCHEMA:
                field.type, field.type_name = types.TYPE_MESSAGE, f".{kind}"
            else:
                field.type = getattr(types, f"TYPE_{kind.upper()}")
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return {name: message_factory.GetMessageClass(pool.FindMessageTypeByName(name)) for name in SCHEMA}


MESSAGES = _build_message_classes()


class KvService:
    """A client of one etcd member. The first request opens a connection, which later requests reuse."""

    def __init__(self, address: Address, timeout_s: float, service: str = "KV") -> None:
        self._address = address
        self._service = service
        self._timeout_s = timeout_s
        self._idle: GrpcConnection | None = None

    async def call(self, method: str, **request: Any) -> Any:
        """Call a method whose messages are in `SCHEMA`. Raise `DefiniteFailure` if the request had no effect,
        or `ConnectionError` if the outcome is unknown.
        """
        encoded = MESSAGES[f"{method}Request"](**request).SerializeToString()
        with translate_errors(self._timeout_s, DecodeError):
            async with asyncio.timeout(self._timeout_s):
                connection = await self._take_connection()
                try:
                    response = await connection.call(f"/etcdserverpb.{self._service}/{method}", encoded)
                except BaseException as error:
                    connection.close()
                    if isinstance(error, GrpcError) and any(text in str(error) for text in DEFINITE_ERRORS):
                        raise DefiniteFailure(str(error)) from None
                    raise
            await self.close()
            self._idle = connection
            return MESSAGES[f"{method}Response"].FromString(response)

    async def close(self) -> None:
        idle = self._idle
        self._idle = None
        if idle is not None:
            idle.close()

    async def _take_connection(self) -> GrpcConnection:
        if self._idle is not None and self._idle.is_reusable:
            connection = self._idle
            self._idle = None
            return connection
        await self.close()
        try:
            _, connection = await asyncio.get_running_loop().create_connection(GrpcConnection, *self._address)
        except OSError as error:
            raise DefiniteFailure(f"cannot connect: {error}") from None
        if not connection.is_reusable:
            connection.close()
            raise DefiniteFailure("the connection ended before the request was sent")
        return connection
