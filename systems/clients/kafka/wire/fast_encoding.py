"""A fast encoder for Kafka protocol messages. It produces the same bytes as the slower encoder of the
`kio` library.

kio decodes in native code but encodes field by field in Python, which took a tenth of the time of a simulated
run. This encoder packs consecutive numeric fields with one `struct` call and avoids duplicate range checks.
Messages with unsupported field types fall back to kio.
"""

from __future__ import annotations

import dataclasses
import datetime
import io
import struct
import typing
import uuid
from collections.abc import Callable
from functools import cache, lru_cache
from operator import attrgetter
from typing import Any, Final

from kio.serial import entity_writer as kio_entity_writer

Writer = Callable[[bytearray, Any], None]
_Step = tuple[Writer, str | None]
"""A writer, and the name of the field that it takes. Without a name, it takes the whole struct."""

_FIXED: Final = {
    "int8": "b",
    "int16": "h",
    "int32": "i",
    "int64": "q",
    "uint8": "B",
    "uint16": "H",
    "uint32": "I",
    "uint64": "Q",
    "float64": "d",
    "bool": "?",
    "error_code": "h",
}
_INT16: Final = struct.Struct(">h")
_INT32: Final = struct.Struct(">i")
_INT64: Final = struct.Struct(">q")
_NO_UUID: Final = bytes(16)


@lru_cache(maxsize=1_024)
def encode_unsigned_varint(value: int) -> bytes:
    """Encode an unsigned varint, as used for lengths in flexible message versions."""
    written = bytearray()
    while value >= 0x80:
        written.append(value & 0x7F | 0x80)
        value >>= 7
    written.append(value)
    return bytes(written)


@cache
def get_payload_writer(schema: Any) -> Writer:
    """Return a function that appends an encoded payload of type `schema` to a buffer."""
    try:
        return _build_struct_writer(schema)
    except _UnsupportedFieldError:
        write = kio_entity_writer(schema)

        def write_with_kio(out: bytearray, payload: Any) -> None:
            buffer = io.BytesIO()
            write(buffer, payload)
            out += buffer.getbuffer()

        return write_with_kio


class _UnsupportedFieldError(Exception):
    """Raised for a field type that this encoder does not support, so that kio encodes the message instead."""


@cache
def _build_struct_writer(schema: Any) -> Writer:
    flexible = schema.__flexible__
    hints = typing.get_type_hints(schema)
    steps: list[_Step] = []
    tagged: list[tuple[int, str, Any, Writer]] = []
    run: list[tuple[str, str]] = []
    for field in dataclasses.fields(schema):
        tag = field.metadata.get("tag")
        if tag is not None:
            if field.default is dataclasses.MISSING:
                raise _UnsupportedFieldError
            # An absent tagged field is omitted, so its value is never null.
            tagged.append(
                (tag, field.name, field.default, _build_value_writer(field, hints, flexible, optional=False))
            )
            continue
        code = _get_struct_format_code(field, hints)
        if code is not None:
            run.append((field.name, code))
            continue
        steps += _build_numeric_fields_writers(run)
        run = []
        steps.append((_build_value_writer(field, hints, flexible), field.name))
    steps += _build_numeric_fields_writers(run)
    if tagged:
        steps.append((_build_tagged_fields_writer(sorted(tagged, key=lambda t: t[0])), None))
    return _combine_field_writers(tuple(steps), b"\0" if flexible and not tagged else b"")


def _combine_field_writers(steps: tuple[_Step, ...], empty_tags: bytes) -> Writer:
    if len(steps) == 1 and steps[0][1] is None and not empty_tags:
        return steps[0][0]

    def write_all_fields(out: bytearray, entity: Any) -> None:
        for write, name in steps:
            write(out, entity if name is None else getattr(entity, name))
        out += empty_tags

    return write_all_fields


def _get_struct_format_code(field: dataclasses.Field[Any], hints: dict[str, Any]) -> str | None:
    """Return the `struct` format code of a non-nullable numeric field, or None for any other field."""
    if typing.get_args(hints[field.name]):
        return None
    return _FIXED.get(field.metadata.get("kafka_type", ""))


def _build_numeric_fields_writers(run: list[tuple[str, str]]) -> list[_Step]:
    if not run:
        return []
    pack = struct.Struct(">" + "".join(code for _, code in run)).pack
    get = attrgetter(*(name for name, _ in run))
    if len(run) == 1:
        return [(lambda out, entity: out.extend(pack(get(entity))), None)]
    return [(lambda out, entity: out.extend(pack(*get(entity))), None)]


def _build_tagged_fields_writer(tagged: list[tuple[int, str, Any, Writer]]) -> Writer:
    def write_tagged_fields(out: bytearray, entity: Any) -> None:
        count, written = 0, bytearray()
        for tag, name, default, write in tagged:
            value = getattr(entity, name)
            if value is default or value == default:
                continue
            body = bytearray()
            write(body, value)
            written += encode_unsigned_varint(tag)
            written += encode_unsigned_varint(len(body))
            written += body
            count += 1
        out += encode_unsigned_varint(count)
        out += written

    return write_tagged_fields


def _build_value_writer(
    field: dataclasses.Field[Any], hints: dict[str, Any], flexible: bool, *, optional: bool | None = None
) -> Writer:
    hint: Any = hints[field.name]
    arguments = typing.get_args(hint)
    if type(None) in arguments and typing.get_origin(hint) is not tuple:
        rest = [a for a in arguments if a is not type(None)]
        if len(rest) != 1:
            raise _UnsupportedFieldError
        (hint,) = rest
        optional = True if optional is None else optional
    kafka_type = field.metadata.get("kafka_type", "")
    if typing.get_origin(hint) is tuple:
        element: Any = typing.get_args(hint)[0]
        if dataclasses.is_dataclass(element):
            nested: Any = element
            return _build_array_writer(_build_struct_writer(nested), flexible)
        code = _FIXED.get(kafka_type)
        if code is not None:
            return _build_number_array_writer(code, flexible)
        return _build_array_writer(_build_primitive_writer(kafka_type, flexible, optional=False), flexible)
    if dataclasses.is_dataclass(hint):
        entity: Any = hint
        return (
            _build_nullable_struct_writer(_build_struct_writer(entity))
            if optional
            else _build_struct_writer(entity)
        )
    return _build_primitive_writer(kafka_type, flexible, optional=bool(optional))


def _build_nullable_struct_writer(write: Writer) -> Writer:
    """Wrap a struct writer so that it first writes the presence byte of a nullable struct (KIP-893)."""

    def write_nullable_struct(out: bytearray, entity: Any) -> None:
        if entity is None:
            out.append(0xFF)
        else:
            out.append(1)
            write(out, entity)

    return write_nullable_struct


def _build_array_writer(write: Writer, flexible: bool) -> Writer:
    def write_array(out: bytearray, items: Any) -> None:
        if items is None:
            out += b"\0" if flexible else _INT32.pack(-1)
            return
        out += encode_unsigned_varint(len(items) + 1) if flexible else _INT32.pack(len(items))
        for item in items:
            write(out, item)

    return write_array


def _build_number_array_writer(code: str, flexible: bool) -> Writer:
    def write_numbers(out: bytearray, items: Any) -> None:
        if items is None:
            out += b"\0" if flexible else _INT32.pack(-1)
            return
        out += encode_unsigned_varint(len(items) + 1) if flexible else _INT32.pack(len(items))
        out += struct.pack(f">{len(items)}{code}", *items)

    return write_numbers


def _build_primitive_writer(kafka_type: str, flexible: bool, *, optional: bool) -> Writer:
    match kafka_type:
        case "string":
            return _write_compact_string if flexible else _write_non_compact_string
        case "bytes" | "records":
            return _write_compact_bytes if flexible else _write_non_compact_bytes
        case "uuid":
            return _write_uuid
        case "timedelta_i32" if not optional:
            return _write_milliseconds_int32
        case "timedelta_i64" if not optional:
            return _write_milliseconds_int64
        case "datetime_i64":
            return _write_timestamp
    if kafka_type in _FIXED and not optional:
        pack = struct.Struct(">" + _FIXED[kafka_type]).pack
        return lambda out, value: out.extend(pack(value))
    raise _UnsupportedFieldError


def _write_compact_string(out: bytearray, value: str | None) -> None:
    if value is None:
        out.append(0)
        return
    encoded = value.encode()
    out += encode_unsigned_varint(len(encoded) + 1)
    out += encoded


def _write_non_compact_string(out: bytearray, value: str | None) -> None:
    if value is None:
        out += b"\xff\xff"
        return
    encoded = value.encode()
    out += _INT16.pack(len(encoded))
    out += encoded


def _write_compact_bytes(out: bytearray, value: bytes | None) -> None:
    if value is None:
        out.append(0)
        return
    out += encode_unsigned_varint(len(value) + 1)
    out += value


def _write_non_compact_bytes(out: bytearray, value: bytes | None) -> None:
    out += _INT32.pack(-1 if value is None else len(value))
    if value is not None:
        out += value


def _write_uuid(out: bytearray, value: uuid.UUID | None) -> None:
    out += _NO_UUID if value is None else value.bytes


def _write_milliseconds_int32(out: bytearray, value: datetime.timedelta) -> None:
    out += _INT32.pack(round(value.total_seconds() * 1000))


def _write_milliseconds_int64(out: bytearray, value: datetime.timedelta) -> None:
    out += _INT64.pack(round(value.total_seconds() * 1000))


def _write_timestamp(out: bytearray, value: datetime.datetime | None) -> None:
    out += _INT64.pack(-1 if value is None else round(value.timestamp() * 1000))
