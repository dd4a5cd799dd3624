package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// schemaFormat has a schema, and a second schema that refers to it.
type schemaFormat struct {
	kind       sr.SchemaType
	name       string // by which the order refers to the address
	address    string
	order      string // with a placeholder for the type of a field
	fieldTypes [2]string
}

var schemaFormats = []schemaFormat{
	{
		kind:       sr.TypeAvro,
		name:       "Address",
		address:    `{"type":"record","name":"Address","fields":[{"name":"city","type":"string"}]}`,
		order:      `{"type":"record","name":"Order","fields":[{"name":"to","type":"Address"},{"name":"count","type":"%s"}]}`,
		fieldTypes: [2]string{"int", "long"},
	},
	{
		kind:       sr.TypeProtobuf,
		name:       "address.proto",
		address:    `syntax = "proto3"; message Address { string city = 1; }`,
		order:      `syntax = "proto3"; import "address.proto"; message Order { Address to = 1; %s count = 2; }`,
		fieldTypes: [2]string{"int32", "int64"},
	},
	{
		kind:       sr.TypeJSON,
		name:       "address.json",
		address:    `{"type":"object","properties":{"city":{"type":"string"}}}`,
		order:      `{"type":"object","properties":{"to":{"$ref":"address.json"},"count":{"type":"%s"}}}`,
		fieldTypes: [2]string{"integer", "number"},
	},
}

func (f schemaFormat) addressSubject() string { return "shop-address-" + f.kind.String() }
func (f schemaFormat) orderSubject() string   { return "shop-order-" + f.kind.String() }

func (f schemaFormat) orderWith(fieldType string) sr.Schema {
	return sr.Schema{
		Type: f.kind, Schema: fmt.Sprintf(f.order, fieldType),
		References: []sr.SchemaReference{{Name: f.name, Subject: f.addressSubject(), Version: 1}},
	}
}

// newRegistry returns the flags with which a process serves the registry on a free port, and the address.
func newRegistry(t *testing.T) (flags []string, addr string) {
	ports, err := proctest.FreePorts(1)
	must(t, err)
	addr = fmt.Sprint("127.0.0.1:", ports[0])
	return []string{"-o", "registry.listeners=http://" + addr}, addr
}

func registryClient(t *testing.T, url string, opts ...sr.ClientOpt) *sr.Client {
	client, err := sr.NewClient(append(opts, sr.URLs(url))...)
	must(t, err)
	return client
}

func register(t *testing.T, registry *sr.Client, subject string, schema sr.Schema) (id int) {
	t.Helper()
	wait.For(t, "the registration of "+subject, func() (err error) {
		id, err = registry.RegisterSchema(t.Context(), subject, schema, -1, -1)
		return err
	})
	return id
}

// fillRegistry registers the schemas of all formats. It permanently deletes the schema with the highest ID, which
// must never be assigned again.
func fillRegistry(t *testing.T, registry *sr.Client) {
	t.Helper()
	for _, f := range schemaFormats {
		register(t, registry, f.addressSubject(), sr.Schema{Type: f.kind, Schema: f.address})
		register(t, registry, f.orderSubject(), f.orderWith(f.fieldTypes[0]))
	}
	if id := register(t, registry, "deleted", sr.Schema{Schema: `"boolean"`}); id != highestSchemaID {
		t.Fatalf("the last schema has the ID %d, want %d", id, highestSchemaID)
	}
	for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
		_, err := registry.DeleteSubject(t.Context(), "deleted", how)
		must(t, err)
	}
}

// highestSchemaID is the last ID that fillRegistry uses.
const highestSchemaID = 7

// viewSchemas returns a line for each schema of fillRegistry, with its ID, GUID, references and text.
func viewSchemas(t *testing.T, registry *sr.Client) (lines []string) {
	t.Helper()
	for _, f := range schemaFormats {
		for _, subject := range []string{f.addressSubject(), f.orderSubject()} {
			var found sr.SubjectSchema
			wait.For(t, "the subject "+subject, func() (err error) {
				found, err = registry.SchemaByVersion(t.Context(), subject, 1)
				return err
			})
			byID, err := registry.SchemaByID(t.Context(), found.ID)
			must(t, err)
			if byID.Schema != found.Schema.Schema {
				t.Errorf("ID %d of %s has the schema %s, want %s", found.ID, subject, byID.Schema, found.Schema.Schema)
			}
			text, err := json.Marshal(found)
			must(t, err)
			lines = append(lines, "schema "+string(text))
		}
	}
	return lines
}

// evolveSchemas continues with the schemas of fillRegistry. A known schema keeps its ID, a new version gets an
// unused one, and compatibility and references are enforced.
func evolveSchemas(t *testing.T, registry *sr.Client) {
	t.Helper()
	var newIDs []int
	for _, f := range schemaFormats {
		subject := f.orderSubject()
		first, err := registry.SchemaByVersion(t.Context(), subject, 1)
		must(t, err)
		if id := register(t, registry, subject, f.orderWith(f.fieldTypes[0])); id != first.ID {
			t.Errorf("the known schema of %s gets the ID %d, want %d", subject, id, first.ID)
		}
		id := register(t, registry, subject, f.orderWith(f.fieldTypes[1]))
		if id <= highestSchemaID || slices.Contains(newIDs, id) {
			t.Errorf("a new version of %s gets the ID %d, which was assigned before", subject, id)
		}
		newIDs = append(newIDs, id)

		_, err = registry.RegisterSchema(t.Context(), subject, f.orderWith("string"), -1, -1)
		wantRegistryError(t, err, sr.ErrIncompatibleSchema)
		_, err = registry.DeleteSubject(t.Context(), f.addressSubject(), sr.SoftDelete)
		wantRegistryError(t, err, sr.ErrReferenceExists)
	}
}

func wantRegistryError(t *testing.T, err error, want *sr.Error) {
	t.Helper()
	if got, ok := errors.AsType[*sr.ResponseError](err); !ok || got.ErrorCode != want.Code {
		t.Errorf("got the error %v, want %s", err, want.Name)
	}
}
