package state

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// Topic stores the registry.
const Topic = metadata.SchemaRegistryTopic

// Kind is the type of a record.
type Kind string

// The kinds of records.
const (
	KindCounter Kind = "counter"
	KindSchema  Kind = "schema"
	KindVersion Kind = "version"
	KindConfig  Kind = "config"
	KindMode    Kind = "mode"
	KindFloor   Kind = "floor"
	// KindSource and KindCopy require metadata.LevelStandby.
	KindSource Kind = "source"
	KindCopy   Kind = "copy"
)

// Key is the key of a record. Its text is kind/number/subject.
type Key struct {
	Kind Kind
	// Number is the ID of a schema or the number of a version, and otherwise 0.
	Number int32
	// Subject is Global for the counter, the floor, schemas and global settings. For KindSource, it is a cluster ID.
	Subject string
}

// ParseKey decodes a key. known is false, without an error, for a kind that this release does not have.
func ParseKey(data []byte) (k Key, known bool, err error) {
	kind, rest, _ := strings.Cut(string(data), "/")
	digits, subject, _ := strings.Cut(rest, "/")
	n, _ := strconv.ParseInt(digits, 10, 32) // the comparison below rejects anything but a number
	k = Key{Kind: Kind(kind), Number: int32(n), Subject: subject}
	var valid bool
	switch k.Kind {
	case KindCounter, KindFloor:
		valid = n == 0 && subject == Global
	case KindSchema:
		valid = n > 0 && subject == Global
	case KindVersion:
		valid = n > 0 && subject != Global
	case KindConfig, KindMode, KindSource, KindCopy:
		valid = n == 0
	default:
		return Key{}, false, nil
	}
	if !valid || strings.Contains(subject, "\x00") || !bytes.Equal(k.encode(), data) {
		return Key{}, false, fmt.Errorf("invalid key %.100q", data)
	}
	return k, true, nil
}

func (k Key) encode() []byte { return fmt.Appendf(nil, "%s/%d/%s", k.Kind, k.Number, k.Subject) }

func (k Key) tombstone() coordinator.Record { return coordinator.Record{Key: k.encode()} }

func (k Key) record(value any) coordinator.Record {
	return coordinator.Record{Key: k.encode(), Value: encodeJSON(value)}
}

func encodeJSON(value any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(value) // values consist of texts, integers and booleans
	return bytes.TrimSpace(b.Bytes())
}

// Schema is the meaning of an ID.
type Schema struct {
	ID   int32  `json:"-"`
	GUID string `json:"guid"`
	Content
	// Unparsed marks an imported schema that is kept as text, because it could not be parsed.
	Unparsed bool `json:"unparsed,omitempty"`
	// Source is the Protobuf text as a copy has sent it, compressed by DEFLATE with Text as the dictionary.
	Source []byte `json:"source,omitempty"`
	// Retired is the digest of a schema that no version uses anymore. It replaces Content, and keeps an import from
	// giving the ID or the GUID another meaning.
	Retired string `json:"retired,omitempty"`
	// Pins has what the references of a retired schema meant, and Closure is the result of State.closure for them. Release 0.4.0
	// ignores both.
	Pins    []pin  `json:"pins,omitempty"`
	Closure string `json:"closure,omitempty"`
	// ByMirror means that a mirror has retired the schema, so it returns if the source imports it again.
	ByMirror bool `json:"byMirror,omitempty"`
	// Unified is the unifiedDigest of a schema that a mirror has retired. Like mirrors, it requires metadata.LevelStandby.
	Unified string `json:"unified,omitempty"`
	// UnifiedClosure accompanies Unified, and is the result of State.unifiedClosure for the references.
	UnifiedClosure string `json:"unifiedClosure,omitempty"`

	digest  string
	outline string
	size    int // of the record's value
}

func (s *Schema) record() coordinator.Record { return Key{Kind: KindSchema, Number: s.ID}.record(s) }

// Version assigns a schema to a version number of a subject.
type Version struct {
	Subject string `json:"-"`
	Number  int32  `json:"-"`
	ID      int32  `json:"id"`
	// Millis is the time of the registration.
	Millis  int64 `json:"ts"`
	Deleted bool  `json:"deleted,omitempty"`
	// ImportMillis is the time of an import that has set Millis. Release 0.4.0 ignores it.
	ImportMillis int64 `json:"importTs,omitempty"`
	// ReadMillis is the time up to which the copy that has added the version had read its source. Release 0.4.0 ignores it.
	ReadMillis int64 `json:"readTs,omitempty"`
	// Registered means that no import has added the version. Release 0.4.0 ignores it, and omits it for its own registrations.
	Registered bool `json:"registered,omitempty"`
	// EmptyMetadata means that the schema arrived with empty metadata. Its content has none, but Confluent's lookups distinguish them.
	EmptyMetadata bool `json:"emptyMetadata,omitempty"`
	// EmptyValues shows whether the empty metadata properties of the schema may stand for nulls. Release 0.4.0 ignores it.
	EmptyValues EmptyValues `json:"emptyValues,omitempty"`
	// Copied means that a copy, or a mirror of another product, has added the version, or the soft-deleted one that it repeats.
	// Release 0.4.0 ignores it.
	Copied bool `json:"copied,omitempty"`
	// Sorted means that the copy has normalized the schema, as it does for Karapace. Release 0.4.0 ignores it.
	Sorted bool `json:"sorted,omitempty"`
}

func (v *Version) key() string { return versionKey(v.Subject, v.Number) }

func (v *Version) recordKey() Key {
	return Key{Kind: KindVersion, Number: v.Number, Subject: v.Subject}
}

func (v *Version) record() coordinator.Record { return v.recordKey().record(v) }

func versionKey(subject string, n int32) string { return name(subject) + number(n) }

type counterValue struct {
	LastID int32 `json:"lastId"`
}

type modeValue struct {
	Subject string `json:"-"`
	Mode    Mode   `json:"mode"`
}

// decode returns nil for a tombstone.
func decode[V any](value []byte) (*V, error) {
	if value == nil {
		return nil, nil
	}
	v := new(V)
	if !bytes.HasPrefix(value, []byte("{")) {
		return nil, errors.New("the value is not a JSON object")
	}
	return v, json.Unmarshal(value, v)
}
