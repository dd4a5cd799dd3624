"""Serializes random values of random schemas with Confluent's serializers.

Usage: serialized.py avro|protobuf COUNT

Prints the responses of the registry, and each record with the JSON that it should decode to. The member "@type?"
is the value that "@type" must have, if the decoder adds it to an ambiguous object.
"""

import base64
import decimal
import json
import random
import re
import sys
import uuid
from typing import Any

from confluent_kafka.schema_registry import RegisteredSchema, Schema, header_schema_id_serializer, prefix_schema_id_serializer
from confluent_kafka.schema_registry import topic_subject_name_strategy
from confluent_kafka.serialization import MessageField, SerializationContext

import serialized_avro
import serialized_protobuf


class Registry:
    """The part of a registry client that serializers use. A subject has one version."""

    def __init__(self) -> None:
        self.subjects: dict[str, RegisteredSchema] = {}
        self.texts: dict[str, str] = {}  # by subject: Protobuf source to serve instead of the registered descriptor

    def lookup_schema(self, subject: str, schema: Schema, **_: Any) -> RegisteredSchema:
        n = len(self.subjects) + 1
        new = RegisteredSchema(schema_id=n, guid=str(uuid.UUID(int=n)), schema=schema, subject=subject, version=1)
        return self.subjects.setdefault(subject, new)

    register_schema = register_schema_full_response = lookup_schema

    def get_version(self, subject: str, *_: Any, **__: Any) -> RegisteredSchema:
        return self.subjects[subject]

    def responses(self) -> dict[str, Any]:
        return {
            path: r.schema.to_dict() | {"id": r.schema_id, "schema": self.texts.get(subject, r.schema.schema_str)}
            for subject, r in self.subjects.items()
            for path in (f"/schemas/ids/{r.schema_id}", f"/schemas/guids/{r.guid}", f"/subjects/{subject}/versions/1")
        }


def encode(value: decimal.Decimal | bytes) -> str:
    return base64.b64encode(value).decode() if isinstance(value, bytes) else f"decimal({value:f})"


def main() -> None:
    rng, registry, records = random.Random(1), Registry(), []
    cases = {"avro": serialized_avro.cases, "protobuf": serialized_protobuf.cases}[sys.argv[1]]
    for i, (new_serializer, value, plain, shown) in enumerate(cases(rng, registry, int(sys.argv[2]))):
        framing = rng.choice([prefix_schema_id_serializer, header_schema_id_serializer])
        serializer = new_serializer(conf={"schema.id.serializer": framing, "subject.name.strategy": topic_subject_name_strategy})
        headers: list[Any] = []
        data = serializer(value, SerializationContext(f"t{i}", MessageField.VALUE, headers))
        records.append({"value": data, "headers": [{"key": k, "value": v} for k, v in headers], "plain": plain, "shown": shown})
    text = json.dumps({"responses": registry.responses(), "records": records}, default=encode)
    print(re.sub(r'"decimal\((.*?)\)"', r"\1", text))  # json cannot write exact decimals


main()
