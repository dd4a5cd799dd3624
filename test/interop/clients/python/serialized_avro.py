"""Random Avro schemas and values for serialized.py."""

import datetime
import decimal
import functools
import json
import random
import uuid
from collections.abc import Callable, Iterator
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaReference
from confluent_kafka.schema_registry.avro import AvroSerializer

Forms = tuple[Any, Any, Any]  # a value for the serializer, as consume prints it, and as the console shows it
Type = tuple[Any, Callable[[], Forms]]  # a schema and its source of values
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)


def same(value: Any) -> Forms:
    return value, value, value


def gather(items: dict[str, Forms]) -> Forms:
    value, plain, shown = ({name: forms[i] for name, forms in items.items()} for i in range(3))
    return value, plain, shown


class Generator:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.names = 0
        self.records: list[Type] = []  # that later types may use by name

    def name(self) -> str:
        self.names += 1
        return f"{self.rng.choice(['shop', 'shop.eu'])}.T{self.names}"

    def text(self) -> str:
        return "".join(self.rng.choices('aZ ü😀"\\\n\0<{[\u2028', k=self.rng.randrange(6)))

    def integer(self, bits: int) -> int:
        return self.rng.randrange(-(1 << bits - 1), 1 << bits - 1) >> self.rng.randrange(bits)

    def binary(self, size: int) -> Forms:
        data = self.rng.randbytes(size)
        return data, data.decode("latin-1"), data.decode("latin-1")

    def any(self, depth: int) -> Type:
        if self.records and self.rng.random() < 0.15:
            return self.rng.choice(self.records)
        if depth <= 0 or self.rng.random() < 0.4:
            return self.rng.choice([self.primitive, self.logical])()
        return self.rng.choice([self.record, self.union, self.collection])(depth - 1)

    def primitive(self) -> Type:
        types: list[Type] = [
            ("boolean", lambda: same(self.rng.random() < 0.5)),
            ("int", lambda: same(self.integer(32))),
            ("long", lambda: same(self.integer(64))),
            ("float", lambda: same(self.integer(12) / 8)),
            ("double", lambda: same(self.rng.uniform(-1, 1) * 10.0 ** self.integer(8))),
            ("string", lambda: same(self.text())),
            ("bytes", lambda: self.binary(self.rng.randrange(5))),
            ({"type": "fixed", "name": self.name(), "size": 3}, lambda: self.binary(3)),
            ({"type": "enum", "name": self.name(), "symbols": list("ABC")}, lambda: same(self.rng.choice("ABC"))),
        ]
        return self.rng.choice(types)

    def logical(self) -> Type:
        kind = self.rng.choice(["decimal", "uuid", "date", "time", "timestamp", "local-timestamp"])
        if kind == "decimal":
            scale = self.rng.randrange(12)
            bases: list[dict[str, Any]] = [{"type": "bytes"}, {"type": "fixed", "name": self.name(), "size": 16}]
            schema = self.rng.choice(bases) | {"logicalType": kind, "precision": 38, "scale": scale}
            return schema, lambda: same(decimal.Decimal(f"{self.integer(120)}e-{scale}"))
        if kind == "uuid":
            return {"type": "string", "logicalType": kind}, lambda: same(str(uuid.UUID(int=self.rng.getrandbits(128))))
        unit = self.rng.choice(["milli", "micro"])
        logical = kind if kind == "date" else f"{kind}-{unit}s"
        base = "int" if logical in ("date", "time-millis") else "long"
        return {"type": base, "logicalType": logical}, lambda: self.time(kind, unit + "seconds")

    def time(self, kind: str, unit: str) -> Forms:
        tick = datetime.timedelta(**{"days" if kind == "date" else unit: 1})
        day = datetime.timedelta(days=1) // tick
        n = self.rng.randrange(day) if kind == "time" else self.rng.randrange(-30000 * day, 30000 * day)
        at = EPOCH + n * tick
        local = at.replace(tzinfo=None)
        forms: dict[str, Forms] = {
            "date": (at.date(), n, at.date().isoformat()),
            "time": (at.time(), n, at.time().isoformat(unit)),
            "timestamp": (at, n, local.isoformat("T", unit) + "Z"),
            "local-timestamp": (local, n, local.isoformat("T", unit)),
        }
        return forms[kind]

    def record(self, depth: int) -> Type:
        name, fields = self.name(), {f"f{i}": self.any(depth) for i in range(self.rng.randint(1, 4))}
        self.records.append((name, lambda: gather({field: make() for field, (_, make) in fields.items()})))
        return {"type": "record", "name": name, "fields": [{"name": f, "type": t[0]} for f, t in fields.items()]}, self.records[-1][1]

    def union(self, depth: int) -> Type:
        records = [self.record(depth) for _ in range(self.rng.randrange(4))]
        others: list[Type] = [("null", lambda: same(None)), self.rng.choice([self.primitive, self.logical])()]

        def make() -> Forms:
            schema, source = branch = self.rng.choice(others + records)
            value, plain, shown = source()
            if branch in others:
                return value, plain, shown
            if len(records) > 1:
                plain, shown = plain | {"@type?": schema["name"]}, shown | {"@type": schema["name"]}
            return (schema["name"], value), plain, shown

        return [schema for schema, _ in others + records], make

    def collection(self, depth: int) -> Type:
        schema, source = self.any(depth)

        def entries() -> Forms:
            return gather({self.text(): source() for _ in range(self.rng.randrange(4))})

        def items() -> Forms:
            value, plain, shown = (list(form.values()) for form in entries())
            return value, plain, shown

        if self.rng.random() < 0.5:
            return {"type": "map", "values": schema}, entries
        return {"type": "array", "items": schema}, items


def cases(rng: random.Random, registry: Any, count: int) -> Iterator[tuple[Any, Any, Any, Any]]:
    g = Generator(rng)
    for _ in range(count):
        g.records.clear()
        references: list[SchemaReference] = []
        for _ in range(rng.randrange(3)):  # a chain
            used, _ = g.record(1)
            registry.register_schema(used["name"], Schema(json.dumps(used), "AVRO", references))
            references = references + [SchemaReference(used["name"], used["name"], 1)]
            g.records = g.records[-1:]
        schema, make = g.primitive() if rng.random() < 0.1 else rng.choice([g.record, g.record, g.union])(2)
        if isinstance(schema, str):  # the serializer rejects the short form
            schema = {"type": schema}
        while (forms := make())[0] is None:  # which would be a tombstone
            pass
        yield functools.partial(AvroSerializer, registry, Schema(json.dumps(schema), "AVRO", references)), *forms
