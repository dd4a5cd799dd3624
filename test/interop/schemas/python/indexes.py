# mypy: disable-error-code="import-untyped"
"""Answers the requests of indexes_test.go with the Protobuf serializer of confluent-kafka."""

import base64
import functools
import importlib
import json
import sys
from typing import Any

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format
from grpc_tools import protoc

Request = dict[str, Any]


@functools.cache
def generated_module(folder: str, name: str, imported: str) -> Any:
    if protoc.main(["protoc", f"-I{folder}", f"--python_out={folder}", imported, name]):
        raise SystemExit("protoc failed")
    sys.path.append(folder)
    importlib.invalidate_caches()
    return importlib.import_module(name.removesuffix(".proto") + "_pb2")


def message_class(request: Request, record: Request) -> Any:
    module = generated_module(request["dir"], request["name"], request["import"])
    return functools.reduce(getattr, record["message"].split(".")[1:], module)


def serialize(client: Any, context: SerializationContext, request: Request, record: Request) -> str:
    conf = {"auto.register.schemas": request["register"], "normalize.schemas": request["normalize"]}
    kind = message_class(request, record)
    serializer: Any = ProtobufSerializer(kind, client, conf)
    return base64.b64encode(serializer(json_format.ParseDict(record["document"], kind()), context)).decode()


def resolved_name(client: Any, context: SerializationContext, kind: Any, data: str) -> str:
    """Returns the message that the indexes select. The deserializer reveals it only to a subject name strategy."""
    names: list[str] = []
    conf = {"subject.name.strategy": lambda _, name: names.append(name)}
    ProtobufDeserializer(kind, conf, client)(base64.b64decode(data), context)
    return names[-1]


def respond(request: Request) -> dict[str, Any]:
    client, context = SchemaRegistryClient({"url": request["url"]}), SerializationContext(request["topic"], MessageField.VALUE)
    try:
        if "data" in request:
            kinds = [message_class(request, record) for record in request["records"]]
            return {"messages": [resolved_name(client, context, kind, data) for kind, data in zip(kinds, request["data"], strict=True)]}
        return {"data": [serialize(client, context, request, record) for record in request["records"]]}
    except Exception as error:
        return {"error": repr(error)}


def main() -> None:
    for line in sys.stdin:
        print(json.dumps(respond(json.loads(line))), flush=True)


if __name__ == "__main__":
    main()
