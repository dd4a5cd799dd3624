# mypy: disable-error-code="import-untyped"
"""Random Protobuf schemas and values for serialized.py. Google's JSON printer supplies the expected form."""

import functools
import pathlib
import random
import tempfile
from collections.abc import Iterator
from typing import Any

from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from grpc_tools import protoc

KEYS = "int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string".split()
KNOWN = {f"google.protobuf.{name}": f"google/protobuf/{file}.proto" for name, file in {
    "Any": "any", "Duration": "duration", "Empty": "empty", "FieldMask": "field_mask", "Struct": "struct",
    "Timestamp": "timestamp", "Int64Value": "wrappers", "StringValue": "wrappers", "BytesValue": "wrappers",
}.items()} | {f"google.type.{name.replace('_', '')}": f"google/type/{name.lower()}.proto" for name in """
    Calendar_Period Color Date DateTime DayOfWeek Decimal Expr Fraction Interval LatLng Localized_Text Money Month
    Phone_Number Postal_Address Quaternion TimeOfDay""".split()}


def source(rng: random.Random, n: int) -> str:
    """Returns file n, which may import an earlier one."""
    syntax = rng.choice(["proto3", "proto3", "proto2"])
    imports = dict(rng.sample(sorted(KNOWN.items()), 3)) | {f"p{i}.B": f"f{i}.proto" for i in rng.sample(range(n), min(n, rng.randrange(2)))}

    def kind() -> str:
        return rng.choice(rng.choice([KEYS + ["float", "double", "bytes"] * 2, list(imports), ["A", "B", "A.Inner", "E"]]))

    def field(i: int) -> str:
        label = rng.choice(["optional", "repeated"] + [""] * 2 * (syntax == "proto3"))
        return rng.choice([
            *[f"{label} {kind()} field_{i} = {i};"] * 3,
            f"map<{rng.choice(KEYS)}, {kind()}> field_{i} = {i};",
            f"oneof choice_{i} {{ {kind()} left_{i} = {i}; {kind()} right_{i} = {i + 1000}; }}",
        ])

    a, inner, b = (" ".join(field(i) for i in range(1, rng.randint(3, 7))) for _ in range(3))
    head = f'syntax = "{syntax}"; package p{n}; ' + "".join(f'import "{file}"; ' for file in sorted(set(imports.values())))
    return head + f"enum E {{ X = 0; Y = 5; Z = -1; }} message A {{ {a} message Inner {{ {inner} }} }} message B {{ {b} }}"


def compile_files(sources: list[str]) -> Any:
    tools, pool = pathlib.Path(protoc.__file__).parent, descriptor_pool.DescriptorPool()
    with tempfile.TemporaryDirectory() as folder:
        names, output = [f"f{n}.proto" for n in range(len(sources))], pathlib.Path(folder, "set")
        for name, text in zip(names, sources):
            pathlib.Path(folder, name).write_text(text)
        if protoc.main(["protoc", f"-I{folder}", f"-I{tools}/_proto", f"-I{tools.parent}", "--include_imports", f"-o{output}", *names]):
            raise SystemExit("protoc failed")
        for file in descriptor_pb2.FileDescriptorSet.FromString(output.read_bytes()).file:
            pool.Add(file)
    return pool


def scalar(rng: random.Random, f: Any) -> Any:
    if f.enum_type:
        return rng.choice(f.enum_type.values).number
    bits = 64 if f.cpp_type in (f.CPPTYPE_INT64, f.CPPTYPE_UINT64) else 32
    signed = f.cpp_type in (f.CPPTYPE_INT32, f.CPPTYPE_INT64)
    return {
        f.TYPE_BOOL: rng.random() < 0.5,
        f.TYPE_STRING: "".join(rng.choices('aZ ü😀"\\\n<{[', k=rng.randrange(6))),
        f.TYPE_BYTES: rng.randbytes(rng.randrange(5)),
        f.TYPE_FLOAT: rng.choice([rng.randrange(-999, 999) / 10, float("inf")]),
        f.TYPE_DOUBLE: rng.choice([rng.random() * 10.0 ** rng.randrange(-30, 30)] * 5 + [float("nan")]),
    }.get(f.type, rng.getrandbits(bits) - (signed << bits - 1) >> rng.randrange(bits))


def fill(rng: random.Random, message: Any, root: Any, depth: int) -> Any:
    message.SetInParent()
    match message.DESCRIPTOR.name:
        case "Timestamp" | "Duration":
            message.FromNanoseconds(rng.randrange(-(10**9), 10**9) * 1000 ** rng.randrange(4))
        case "Struct":
            message.update({"a": [None, rng.random(), "x"], "b": {"c": True}})
        case "FieldMask":
            message.paths.extend(["a_b", "c.d"])
        case "Any":
            message.Pack(fill(rng, root(), root, depth - 1))
        case _:
            for f in message.DESCRIPTOR.fields:
                for _ in range(rng.randrange(3) if depth > 0 else 0):
                    fill_field(rng, message, f, root, depth - 1)
    return message


def fill_field(rng: random.Random, message: Any, f: Any, root: Any, depth: int) -> None:
    target = getattr(message, f.name)
    if f.message_type and f.message_type.GetOptions().map_entry:
        key, value = f.message_type.fields
        if value.message_type:
            fill(rng, target[scalar(rng, key)], root, depth)
        else:
            target[scalar(rng, key)] = scalar(rng, value)
    elif f.message_type:
        fill(rng, target.add() if f.is_repeated else target, root, depth)
    elif f.is_repeated:
        target.append(scalar(rng, f))
    else:
        setattr(message, f.name, scalar(rng, f))


def cases(rng: random.Random, registry: Any, count: int) -> Iterator[tuple[Any, Any, Any, Any]]:
    sources = [source(rng, n) for n in range(count)]
    pool = compile_files(sources)
    for n, text in enumerate(sources):
        if rng.random() < 0.75:
            registry.texts |= {f"t{n}-value": text, f"f{n}.proto": text}
        root = message_factory.GetMessageClass(pool.FindMessageTypeByName(f"p{n}.{rng.choice(['A', 'A.Inner', 'B'])}"))
        message = fill(rng, root(), root, 3)
        want = json_format.MessageToDict(message, always_print_fields_with_no_presence=True, preserving_proto_field_name=True, descriptor_pool=pool)
        want["@type?"] = root.DESCRIPTOR.full_name
        yield functools.partial(ProtobufSerializer, root, registry), message, want, want
