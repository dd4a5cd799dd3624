package command

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/properties"
	"github.com/chronik-stream/chronik/internal/ops/serde"
)

// SchemaFlags are the flags that name the schemas of records.
type SchemaFlags struct {
	registry     string
	keys, values []string
}

// Add adds --schema-registry, --key-schema and --value-schema.
func (f *SchemaFlags) Add(cmd *cobra.Command) {
	flags := cmd.Flags()
	TextVar(flags, &f.registry, "schema-registry", "", "url", "decode Avro, Protobuf and JSON Schema with this registry; @FILE reads the URL from a file")
	flags.StringArrayVar(&f.keys, "key-schema", nil, "decode keys with this `[topic=]file`: .avsc, .proto or .proto#Message; repeatable")
	flags.StringArrayVar(&f.values, "value-schema", nil, "decode values with this `[topic=]file`: .avsc, .proto or .proto#Message; repeatable")
	_ = cmd.MarkFlagFilename("key-schema", "avsc", "proto")
	_ = cmd.MarkFlagFilename("value-schema", "avsc", "proto")
}

// Decoder compiles the local schemas. It does not contact the registry.
func (f *SchemaFlags) Decoder(cmd *cobra.Command) (d *serde.Decoder, err error) {
	if err := Filled(cmd, "schema-registry"); err != nil {
		return nil, err
	}
	d = &serde.Decoder{}
	if address := f.registry; address != "" {
		if file, ok := strings.CutPrefix(address, "@"); ok { // keeps a password out of the process list
			address, err = properties.ReadText(file)
		}
		if err == nil {
			d.Registry, err = serde.NewRegistry(strings.TrimSpace(address))
		}
		if err != nil {
			return nil, Usagef("--schema-registry: %v", err)
		}
	}
	if d.Keys, err = loadSchemas(cmd.Context(), "--key-schema", f.keys); err != nil {
		return nil, err
	}
	d.Values, err = loadSchemas(cmd.Context(), "--value-schema", f.values)
	return d, err
}

func loadSchemas(ctx context.Context, flag string, values []string) (map[string]*serde.Schema, error) {
	byTopic := map[string]*serde.Schema{}
	for _, value := range values {
		topic, file, ok := strings.Cut(value, "=")
		if !ok || strings.ContainsAny(topic, `/\`) {
			topic, file = "", value
		}
		if byTopic[topic] != nil {
			return nil, Usagef("%s %s: another schema applies to the same topics; name each topic once, as TOPIC=FILE", flag, value)
		}
		schema, err := serde.Load(ctx, file)
		if err != nil {
			return nil, Usagef("%s %s: %v", flag, value, err)
		}
		byTopic[topic] = schema
	}
	return byTopic, nil
}
