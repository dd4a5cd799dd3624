package command

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/client/serde"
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

// Address returns the value of --schema-registry.
func (f *SchemaFlags) Address() RegistryAddress {
	return RegistryAddress{"--schema-registry", f.registry}
}

// Decoder compiles the local schemas. It does not contact the registry.
func (f *SchemaFlags) Decoder(cmd *cobra.Command, c *Client) (*serde.Decoder, error) {
	d, err := f.LocalDecoder(cmd)
	if err != nil || f.registry == "" {
		return d, err
	}
	registry, err := c.Registry(cmd, f.Address())
	d.Registry = serde.NewRegistry(registry)
	d.Registry.WaitFor(c.Timeout)
	return d, err
}

// LocalDecoder is Decoder without the registry.
func (f *SchemaFlags) LocalDecoder(cmd *cobra.Command) (d *serde.Decoder, err error) {
	if err := Filled(cmd, "schema-registry"); err != nil {
		return nil, err
	}
	d = &serde.Decoder{}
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
