// Package confluent writes the state of the registry as the records of the topic in which Confluent Schema Registry
// stores its own, usually _schemas. Package schemalog reads that format.
package confluent

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

// key has the members in Confluent's order, so that compaction matches it with the keys that Confluent writes later.
type key struct {
	Type    string  `json:"keytype"`
	Subject *string `json:"subject"` // nil for the global settings
	Version int32   `json:"version,omitempty"`
	Magic   int     `json:"magic"`
}

type schemaValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	MD5     []byte `json:"md5,omitempty"` // the GUID, unless it follows from the content
	state.Content
	Deleted bool `json:"deleted"`
}

type configValue struct {
	Subject *string `json:"subject,omitempty"`
	state.Config
}

type modeValue struct {
	Subject *string    `json:"subject,omitempty"`
	Mode    state.Mode `json:"mode"`
}

// Encode converts all records of the registry's topic, whose partition is in a leader epoch. level applies unless the
// records set one. Each line is a key, a tab and a value, as kafka-console-producer.sh reads them. Every version repeats the
// text of its schema, so the output can be far larger than the registry.
func Encode(w io.Writer, records []coordinator.Record, leaderEpoch int32, level schema.Level) (Differences, error) {
	s, err := state.Replay(records, metadata.SchemaIDFloor(leaderEpoch), level)
	if err != nil {
		return Differences{}, err
	}
	out := lines{bufio.NewWriter(w)}
	var highest int32
	emptyMetadata, affected := versionsWithEmptyMetadata(s)
	respelled := map[int32]bool{}
	for subject := range s.Subjects("", state.All) {
		for _, v := range s.Versions(subject, state.All) {
			value, isRespelled := valueOf(s, v, emptyMetadata[v])
			out.schema(value)
			if isRespelled {
				respelled[v.ID] = true
			}
			highest = max(highest, v.ID)
		}
	}
	if used := s.Floor(0); used > highest && used < math.MaxInt32 {
		// The subject exists if the schemas have been exported and copied back before.
		number := int32(1)
		for _, v := range s.Versions(schema.ReservedSubject, state.All) {
			number = max(number, v.Number+1)
		}
		out.schema(schemaValue{
			Subject: schema.ReservedSubject, Version: number, ID: used + 1, Content: state.Content{Text: schema.Reservation(int(used + 1))}, Deleted: true,
		})
	}
	out.settings(s, nil)
	for _, subject := range s.ConfiguredSubjects() {
		out.settings(s, &subject)
	}
	return Differences{
		Unnormalized: unnormalizedSubjects(s), Coerced: coercedSubjects(s), Placeholders: subjectsWithPlaceholders(s), EmptyMetadata: affected,
		Respelled: slices.Sorted(maps.Keys(respelled)), Unprotected: unprotectedSubjects(s),
	}, out.Flush()
}

// valueOf returns the record of a version, and whether its ID belongs in Differences.Respelled.
func valueOf(s *state.State, v *state.Version, emptyMetadata bool) (_ schemaValue, respelled bool) {
	stored := s.SchemaOf(v)
	value := schemaValue{Subject: v.Subject, Version: v.Number, ID: v.ID, Content: s.ForJava(stored), Deleted: v.Deleted}
	if emptyMetadata {
		value.Metadata = new(state.Metadata)
	}
	original, known := stored.AsCopied()
	if known && stored.Source != nil { // in all versions of the ID, because Confluent ignores one with another text
		value.Text = original.Text
	}
	if !stored.HasDerivedGUID() || value.Text != stored.Text {
		value.MD5, _ = hex.DecodeString(strings.ReplaceAll(stored.GUID, "-", "")) // loading has validated it
	}
	isOriginal := known && value.Text == original.Text && (value.Metadata == nil) == (original.Metadata == nil)
	return value, !isOriginal && s.HasForeignGUID(stored)
}

// lines keeps the first write error until Flush.
type lines struct{ *bufio.Writer }

func (l *lines) schema(v schemaValue) {
	l.add(key{Type: "SCHEMA", Subject: &v.Subject, Version: v.Version, Magic: 1}, v)
}

// settings writes the effective values, because in Confluent a subject with settings does not inherit the global level.
func (l *lines) settings(s *state.State, subject *string) {
	name := state.Global
	if subject != nil {
		name = *subject
	}
	if _, found := s.OwnConfig(name); found {
		l.add(key{Type: "CONFIG", Subject: subject}, configValue{subject, s.Config(name)})
	}
	if mode, found := s.OwnMode(name); found {
		l.add(key{Type: "MODE", Subject: subject}, modeValue{subject, mode})
	}
}

func (l *lines) add(k key, value any) { fmt.Fprintf(l, "%s\t%s\n", marshal(k), marshal(value)) }

// marshal escapes tabs and line breaks, but like Confluent not the characters of HTML.
func marshal(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // values consist of texts, integers and booleans
	return bytes.TrimSpace(b.Bytes())
}
