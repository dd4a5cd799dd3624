package schemalog

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/input"
)

// Schema is the meaning of an ID. Its text is as the registry has stored it, and may be invalid.
type Schema struct {
	ID         int32              `json:"id"`
	Type       schema.Type        `json:"schemaType"`
	Text       string             `json:"schema"`
	References []schema.Reference `json:"references"`
	Metadata   json.RawMessage    `json:"metadata"`
	RuleSet    json.RawMessage    `json:"ruleSet"`
	// Spelled is References as the registry has stored them, possibly with the prefix of the default context. Its GUID covers that.
	Spelled []schema.Reference `json:"-"`
	// GUID is empty if it follows from the fields above. Confluent stores it only beside encrypted metadata.
	GUID string `json:"-"`
	// Hashed is the schema from which Confluent derives the GUID, if a text has half a surrogate pair. See Surrogate.
	Hashed *Schema `json:"-"`
	// Sorted means that Karapace has sorted the members of an Avro or JSON schema, so that producers send another order.
	Sorted bool `json:"-"`

	byKarapace bool
	uses       int // the number of versions
	size       int64
	digests    *digests // the result of digestsOf, or nil
}

// ByKarapace reports whether Karapace has written the schema's record.
func (s *Schema) ByKarapace() bool { return s.byKarapace }

type schemaValue struct {
	Schema
	MD5     []byte `json:"md5"`
	Deleted bool   `json:"deleted"`
}

var errZeroID = errors.New("its schema has ID 0")

func decodeSchema(data []byte) (*schemaValue, error) {
	v := &schemaValue{Schema: Schema{ID: -1}}
	if err := json.Unmarshal(data, v); err != nil {
		return nil, err
	}
	if v.ID < 0 || strings.TrimSpace(v.Text) == "" {
		return nil, errors.New("its value lacks an ID or a schema")
	}
	if v.ID == 0 {
		return nil, errZeroID
	}
	v.Type = cmp.Or(v.Type, schema.Avro)
	v.size = int64(len(data) + entryBytes)
	if len(v.MD5) == len(schema.GUID{}) {
		v.GUID = schema.GUID(v.MD5).String()
	}
	v.Spelled = slices.Clone(v.References)
	for i, r := range v.References {
		v.References[i].Subject = unqualified(r.Subject)
	}
	v.byKarapace = writtenByKarapace(v.Type, v.Text, data)
	v.Sorted = v.byKarapace && v.Type != schema.Protobuf
	if replaced := replaceLoneSurrogates(data); replaced != nil {
		v.Hashed, v.size = new(Schema), 2*v.size
		return v, json.Unmarshal(replaced, v.Hashed)
	}
	return v, nil
}

// writtenByKarapace tells the two registries apart for each record, because Karapace can continue Confluent's topic.
func writtenByKarapace(t schema.Type, text string, value []byte) bool {
	switch t {
	case schema.Avro:
		document, _ := input.ParseJSON([]byte(text))
		return hasLateType(document)
	case schema.JSON, schema.Protobuf: // Confluent writes the type before the text
		record, _ := input.ParseJSON(value)
		position := func(name string) int {
			return slices.IndexFunc(record.Members(), func(m input.Member) bool { return m.Name == name })
		}
		return position("schemaType") > position("schema")
	}
	return false
}

// hasLateType reports whether an Avro type starts with another member than "type", which Confluent never stores.
func hasLateType(t *input.Value) bool {
	if members := t.Members(); len(members) > 0 {
		// A map is the only type whose sorted members can start with "type".
		return members[0].Name != "type" || len(members) > 1 && members[1].Name == "values" && hasLateType(members[1].Value)
	}
	return slices.ContainsFunc(t.Items(), hasLateType)
}

// encryptedProperty marks metadata whose sensitive properties are encrypted with a secret in the registry's configuration.
const encryptedProperty = "__enc__"

// dropEncrypted removes the metadata properties that cannot be decrypted, and reports whether there were any.
func (s *Schema) dropEncrypted() bool {
	var metadata struct {
		Tags       json.RawMessage   `json:"tags,omitempty"`
		Properties map[string]string `json:"properties,omitempty"`
		Sensitive  []string          `json:"sensitive,omitempty"`
	}
	if json.Unmarshal(s.Metadata, &metadata) != nil || metadata.Properties[encryptedProperty] == "" {
		return false
	}
	delete(metadata.Properties, encryptedProperty)
	for _, name := range metadata.Sensitive {
		delete(metadata.Properties, name)
	}
	s.Metadata, _ = json.Marshal(metadata) // it was just decoded
	return true
}
