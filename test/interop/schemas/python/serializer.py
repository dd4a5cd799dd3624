# mypy: disable-error-code="import-untyped"
"""Answers the requests of programs_test.go with the serializers of confluent-kafka."""

import base64
import functools
import importlib
import json
import sys
import tempfile
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format
from grpc_tools import protoc

Request = dict[str, Any]


@functools.cache
def trip_class() -> Any:
    with tempfile.TemporaryDirectory() as folder:
        if protoc.main(["protoc", "-Itestdata", f"--python_out={folder}", "city.proto", "trip.proto"]):
            raise SystemExit("protoc failed")
        sys.path.append(folder)
        return importlib.import_module("trip_pb2").Trip


def serialize(client: Any, context: SerializationContext, request: Request) -> str:
    kind, value, conf = request["type"], request["value"], {"auto.register.schemas": request["register"]}
    serializer: Any
    if kind == "PROTOBUF":
        serializer, value = ProtobufSerializer(trip_class(), client, conf), json_format.ParseDict(value, trip_class()())
    else:
        city, subject = Schema(request["city"], kind), request["citySubject"]
        if request["register"]:
            client.register_schema(subject, city)
        trip = Schema(request["trip"], kind, [SchemaReference(request["cityName"], subject, client.lookup_schema(subject, city).version)])
        serializer = AvroSerializer(client, trip, conf=conf) if kind == "AVRO" else JSONSerializer(trip, client, conf=conf)
    return base64.b64encode(serializer(value, context)).decode()


def deserialize(client: Any, context: SerializationContext, request: Request) -> Any:
    data = base64.b64decode(request["data"])
    if request["type"] == "PROTOBUF":
        return json_format.MessageToDict(ProtobufDeserializer(trip_class(), {}, client)(data, context))
    if request["type"] == "AVRO":
        return AvroDeserializer(client)(data, context)
    return JSONDeserializer(None, schema_registry_client=client)(data, context)


def respond(request: Request) -> dict[str, Any]:
    client, context = SchemaRegistryClient({"url": request["url"]}), SerializationContext(request["topic"], MessageField.VALUE)
    try:
        if "data" in request:
            return {"value": deserialize(client, context, request)}
        return {"data": serialize(client, context, request)}
    except Exception as error:
        return {"error": repr(error)}


def main() -> None:
    for line in sys.stdin:
        print(json.dumps(respond(json.loads(line))), flush=True)


if __name__ == "__main__":
    main()
