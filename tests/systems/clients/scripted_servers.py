"""A minimal server for each protocol, which answers one kind of read with given bytes.

`serve` is an asynchronous generator of the server's messages, in which `READ` stands for that answer.
"""

import struct

import hiredis
import hpack
from aiokafka.conn import AIOKafkaConnection
from aiokafka.protocol.admin import ListGroupsRequest
from pamqp import body, commands, frame, header

from chaos_harness.systems.clients.etcd import grpc_connection as http2
from chaos_harness.systems.clients.etcd.kv_service import MESSAGES

READ = object()


def sized(data, width=4):
    return len(data).to_bytes(width) + data


async def read_sized(reader):
    return await reader.readexactly(int.from_bytes(await reader.readexactly(4)))


class Server:
    capability = "key-value"
    holds_json = True
    has_rows = True

    async def read(self, client):
        return (await client.get("k")).value


class Redis(Server):
    request = "GET k"
    has_rows = False
    wrong_type = b"*1\r\n:7\r\n"
    malformed = b"$x\r\n"
    error = b"-ERR busy\r\n"

    def encode(self, value):
        return b"$%d\r\n%b\r\n" % (len(value), value)

    async def serve(self, reader):
        parser = hiredis.Reader()
        while data := await reader.read(1000):
            parser.feed(data)
            yield READ if parser.gets()[0] == b"GET" else b"-ERR unknown command\r\n"


def grpc(*messages, status="0"):
    trailers = hpack.Encoder().encode({":status": "200", "grpc-status": status})
    data = http2.encode_frame(http2.DATA, 0, 1, b"".join(b"\0" + sized(each) for each in messages))
    return data + http2.encode_frame(http2.HEADERS, http2.END_HEADERS | http2.END_STREAM, 1, trailers)


class Etcd(Server):
    request = "Range"
    wrong_type = grpc(b"", b"")
    malformed = grpc(b"\x12\x7f")
    error = grpc(status="14")

    def encode(self, *values):
        rows = [{"key": b"k", "value": value} for value in values]
        return grpc(MESSAGES["RangeResponse"](kvs=rows).SerializeToString())

    async def serve(self, reader):
        await reader.readuntil(b"Range")
        yield READ


class Sql(Server):
    capability = "transactions"
    request = "SELECT v FROM chaos_items WHERE k = 'k'"

    async def read(self, client):
        return (await client.transact([("r", "k", None)]))[0][2]


def pg(kind, data):
    return kind + (len(data) + 4).to_bytes(4) + data


class Postgres(Sql):
    ready = pg(b"Z", b"I")
    column = pg(b"T", b"\0\1v\0" + struct.pack("!ihihih", 0, 0, 25, -1, -1, 0))
    wrong_type = column + pg(b"D", b"\0\1\xff\xff\xff\xff") + ready
    malformed = column + pg(b"D", b"\0\1") + ready
    error = pg(b"E", b"C57P01\0Mshutting down\0\0") + ready

    def encode(self, *values):
        return self.column + b"".join(pg(b"D", b"\0\1" + sized(value)) for value in values) + self.ready

    async def serve(self, reader):
        await reader.read(1000)
        yield pg(b"R", bytes(4)) + self.ready
        while query := await reader.read(1000):
            yield READ if b"SELECT v " in query else self.ready


def packets(*payloads, first=1):
    return b"".join(len(p).to_bytes(3, "little") + bytes([n]) + p for n, p in enumerate(payloads, first))


def result_set(*rows):
    column = b"\3def\0\0\0\1v\1v" + struct.pack("<BHIBHBxx", 12, 45, 100, 253, 0, 0)
    end = b"\xfe\0\0\2\0"
    return packets(b"\1", column, end, *rows, end)


class MySql(Sql):
    wrong_type = result_set(b"\xfb")
    malformed = result_set(b"\x09x")
    error = packets(b"\xff\x1d\x04#08S01shutting down")

    def encode(self, *values):
        return result_set(*(sized(value, 1) for value in values))

    async def serve(self, reader):
        options = struct.pack("<HBHHB", 0x8208, 45, 2, 0, 21)
        yield packets(b"\x0a8.0\0" + bytes(13) + options + bytes(23), first=0)
        while query := await reader.read(1000):
            yield READ if b"SELECT v " in query else packets(b"\0\0\0\2\0\0\0", first=query[3] + 1)


class ZooKeeper(Server):
    request = "GetData /k"
    has_rows = False
    wrong_type = sized(struct.pack("!iqi", 9, 1, 0) + sized(b"7") + bytes(68))
    malformed = sized(struct.pack("!iqi", 2, 1, 0) + sized(b"7"))
    error = sized(struct.pack("!iqi", -1, -1, -112))

    def encode(self, value):
        return sized(struct.pack("!iqi", 2, 1, 0) + sized(value) + bytes(68))

    async def serve(self, reader):
        while request := await read_sized(reader):
            yield READ if b"/k" in request else sized(request[:4] + bytes(100))


def cql(opcode, data=b""):
    return bytes([0x84, 0, 0, 0, opcode]) + sized(data)


class Cql(Server):
    request = "SELECT value FROM chaos.registers"
    wrong_type = cql(8, (1).to_bytes(4))
    malformed = cql(8, (2).to_bytes(4))
    error = cql(0, (0x1001).to_bytes(4) + sized(b"overloaded", 2))

    def encode(self, *values):
        column = struct.pack("!iii", 2, 1, 1) + sized(b"name", 2) * 3 + b"\0\x0d"
        return cql(8, column + len(values).to_bytes(4) + b"".join(map(sized, values)))

    async def serve(self, reader):
        while request := await reader.read(1000):
            yield READ if b"SELECT" in request else cql(2)


class Amqp(Server):
    capability = "messages"
    request = "Basic.Get k"
    holds_json = has_rows = False
    wrong_type = frame.marshal(commands.Basic.QosOk(), 1)
    malformed = wrong_type[:-1] + b"\0"
    error = frame.marshal(commands.Channel.Close(404, "no queue", 60, 70), 1)

    async def read(self, client):
        return int((await client.receive("k")).message)

    def encode(self, value):
        parts = commands.Basic.GetOk(1, False, "", "k", 0), header.ContentHeader(0, len(value))
        return b"".join(frame.marshal(each, 1) for each in (*parts, body.ContentBody(value)))

    async def serve(self, reader):
        replies = {
            "Connection.StartOk": commands.Connection.Tune(10, 4096, 60),
            "Connection.Open": commands.Connection.OpenOk(),
            "Connection.Close": commands.Connection.CloseOk(),
            "Channel.Open": commands.Channel.OpenOk(),
            "Channel.Close": commands.Channel.CloseOk(),
            "Confirm.Select": commands.Confirm.SelectOk(),
            "Queue.Declare": commands.Queue.DeclareOk("k", 0, 0),
        }
        await reader.readexactly(8)
        properties = {"capabilities": {"publisher_confirms": True}}
        yield frame.marshal(commands.Connection.Start(server_properties=properties), 0)
        while start := await reader.readexactly(7):
            _, channel, request = frame.unmarshal(
                start + await reader.readexactly(int.from_bytes(start[3:]) + 1)
            )
            if request.name == "Basic.Get":
                yield READ
            elif request.name in replies:
                yield frame.marshal(replies[request.name], channel)


class Kafka(Server):
    """The name of a group stands for the value. The workloads' tests damage the records."""

    capability = "log"
    request = "ListGroups"
    holds_json = has_rows = False
    wrong_type = sized(struct.pack("!ihi", 9, 0, 0))
    malformed = sized(struct.pack("!ihi", 2, 0, 1))
    error = sized(struct.pack("!ihi", 2, 14, 0))

    async def read(self, client):
        connection = AIOKafkaConnection(*client._brokers[0])
        try:
            await connection.connect()
            response = await connection.send(ListGroupsRequest())
        finally:
            connection.close()
        if response.error_code:
            raise ConnectionError(response.error_code)
        return int(response.groups[0][0])

    def encode(self, value):
        return sized(struct.pack("!ihi", 2, 0, 1) + sized(value, 2) + sized(b"", 2))

    async def serve(self, reader):
        await read_sized(reader)
        yield sized(struct.pack("!ihihhhi", 1, 0, 1, 16, 0, 0, 0))
        await read_sized(reader)
        yield READ


SERVERS = {
    kind.__name__.lower(): kind() for kind in (Redis, Etcd, Postgres, MySql, ZooKeeper, Cql, Amqp, Kafka)
}
