package schemas

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/bufbuild/protocompile"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/dynamicpb"
)

// confluentGo answers a request with the serializers of confluent-kafka-go.
func confluentGo(r request) (got response, err error) {
	client := must(schemaregistry.NewClient(schemaregistry.NewConfig(r.URL)))
	defer client.Close()
	switch {
	case r.Type == "PROTOBUF":
		return confluentProtobuf(client, r)
	case r.Value != nil:
		got.Data, err = confluentSerialize(client, r)
	case r.Type == "AVRO":
		err = must(avrov2.NewDeserializer(client, serde.ValueSerde, avrov2.NewDeserializerConfig())).DeserializeInto(r.Topic, r.Data, &got.Value)
	default:
		config := jsonschema.NewDeserializerConfig() // without validation, which fails for every struct
		err = must(jsonschema.NewDeserializer(client, serde.ValueSerde, config)).DeserializeInto(r.Topic, r.Data, &got.Value)
	}
	return got, err
}

// confluentSerialize selects the schema by its ID, because a schema that is derived from a struct has no references.
func confluentSerialize(client schemaregistry.Client, r request) ([]byte, error) {
	find := client.GetID
	if r.Register {
		find = client.Register
	}
	used := schemaregistry.SchemaInfo{SchemaType: r.Type, Schema: r.City}
	_, errCity := find(r.CitySubject, used, false)
	version, errVersion := client.GetVersion(r.CitySubject, used, false)
	references := []schemaregistry.Reference{{Name: r.CityName, Subject: r.CitySubject, Version: version}}
	id, err := find(r.Topic+"-value", schemaregistry.SchemaInfo{SchemaType: r.Type, Schema: r.Trip, References: references}, false)
	if err := cmp.Or(errCity, errVersion, err); err != nil {
		return nil, err
	}
	if r.Type == "AVRO" {
		config := avrov2.NewSerializerConfig()
		config.AutoRegisterSchemas, config.UseSchemaID = false, id
		return must(avrov2.NewSerializer(client, serde.ValueSerde, config)).Serialize(r.Topic, r.Value)
	}
	config := jsonschema.NewSerializerConfig()
	config.AutoRegisterSchemas, config.UseSchemaID, config.EnableValidation = false, id, true
	return must(jsonschema.NewSerializer(client, serde.ValueSerde, config)).Serialize(r.Topic, r.Value)
}

func confluentProtobuf(client schemaregistry.Client, r request) (got response, err error) {
	compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{ImportPaths: []string{"testdata"}}}
	message := dynamicpb.NewMessage(must(compiler.Compile(context.Background(), "trip.proto"))[0].Messages().Get(0))
	if r.Value == nil {
		err = must(protobuf.NewDeserializer(client, serde.ValueSerde, protobuf.NewDeserializerConfig())).DeserializeInto(r.Topic, r.Data, message)
		return got, cmp.Or(err, json.Unmarshal(must(protojson.Marshal(message)), &got.Value))
	}
	if err := protojson.Unmarshal(must(json.Marshal(r.Value)), message); err != nil {
		return got, err
	}
	config := protobuf.NewSerializerConfig()
	config.AutoRegisterSchemas = r.Register
	got.Data, err = must(protobuf.NewSerializer(client, serde.ValueSerde, config)).Serialize(r.Topic, message)
	return got, err
}
