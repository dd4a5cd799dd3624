package state

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// Content is what identifies a schema: equal contents share an ID. The JSON form is both the API's and the stored one.
type Content struct {
	Type       schema.Type `json:"schemaType,omitempty"`
	References []Reference `json:"references,omitempty"`
	Metadata   *Metadata   `json:"metadata,omitempty"`
	RuleSet    *RuleSet    `json:"ruleSet,omitempty"`
	Text       string      `json:"schema,omitempty"`
}

func (c *Content) hasEmptyMetadata() bool {
	return c.Metadata != nil && mergeMetadata(c.Metadata) == nil
}

// Reference points to a version of a subject. In a request, the version may be Latest.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

func (r Reference) key() string { return versionKey(r.Subject, r.Version) }

// digest returns the identity of a content. Retired schemas store it, so its input must never change.
func (c *Content) digest() string {
	h := hasher{Hash: sha256.New(), delimited: true}
	h.text(string(c.Type))
	h.content(c)
	return hex.EncodeToString(h.Sum(nil))
}

// unifiedDigest is a digest without what Karapace changes if it registers a deleted schema of Confluent again: the order of
// members, the spelling of numbers, the metadata, and parts of a Protobuf file.
func (s *State) unifiedDigest(c Content) string {
	if parsed, err := s.Parse(&Schema{Content: c}, nil); err == nil {
		c.Text = parsed.Reduced()
	}
	unified := Content{Type: c.Type, References: sortedByName(c.References), RuleSet: c.RuleSet, Text: schema.Unified(c.Text)}
	return unified.digest()
}

// guid returns the GUID that Confluent's registry derives from the same content. It is an MD5 of the fields without
// delimiters, so different contents can have the same.
func (c *Content) guid() string { return hasher{}.guid(c) }

func (h hasher) guid(c *Content) string {
	h.Hash = md5.New()
	h.content(c)
	return schema.GUID(h.Sum(nil)).String()
}

// ParseGUID returns the canonical form of a GUID, which may lack the dashes.
func ParseGUID(text string) (string, bool) {
	if guid, valid := decodeGUID(text); valid {
		return guid.String(), true
	}
	return "", false
}

func decodeGUID(text string) (schema.GUID, bool) {
	b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(b) != len(schema.GUID{}) {
		return schema.GUID{}, false
	}
	return schema.GUID(b), true
}

// GUID returns the GUID of an ID that the registry serves.
func (s *State) GUID(id int32) (schema.GUID, bool) {
	if stored := s.Schema(id); stored != nil {
		return decodeGUID(stored.GUID)
	}
	return schema.GUID{}, false
}

type hasher struct {
	hash.Hash
	delimited bool // whether texts and lists start with their length
	standIns  bool // whether the texts are those of schemalog.Schema.Hashed
}

func (h hasher) int32(n int32) { h.Write(binary.BigEndian.AppendUint32(nil, uint32(n))) }

func (h hasher) length(n int) {
	if h.delimited {
		h.int32(int32(n))
	}
}

func (h hasher) text(texts ...string) {
	for _, s := range texts {
		if h.standIns {
			s = strings.Map(encodedByJava, s)
		}
		h.length(len(s))
		_, _ = io.WriteString(h, s) // a hash never fails
	}
}

// encodedByJava returns a question mark for half a surrogate pair, like Java's encoder for UTF-8.
func encodedByJava(r rune) rune {
	if _, isHalf := schemalog.Surrogate(r); isHalf {
		return '?'
	}
	return r
}

func (h hasher) list(texts []string) {
	h.length(len(texts))
	if !h.delimited { // each list is a set
		texts = h.sorted(slices.Values(texts))
	}
	h.text(texts...)
}

func (h hasher) flag(set bool) bool {
	if set {
		h.text("\x01")
	} else {
		h.text("")
	}
	return set
}

// sorted orders a set, or the keys of a map. A GUID needs Java's order of UTF-16 code units, which differs for characters such as emoji.
func (h hasher) sorted(keys iter.Seq[string]) []string {
	if h.delimited {
		return slices.Sorted(keys)
	}
	return slices.SortedFunc(keys, func(a, b string) int { return slices.Compare(h.codeUnits(a), h.codeUnits(b)) })
}

func (h hasher) codeUnits(s string) (units []uint16) {
	for _, r := range s {
		if half, isHalf := schemalog.Surrogate(r); isHalf && h.standIns {
			units = append(units, half)
		} else {
			units = utf16.AppendRune(units, r)
		}
	}
	return units
}

func (h hasher) pairs(m map[string]string) {
	h.length(len(m))
	for _, key := range h.sorted(maps.Keys(m)) {
		h.text(key, m[key])
	}
}

func (h hasher) content(c *Content) {
	h.text(c.Text)
	h.length(len(c.References))
	for _, r := range c.References {
		h.text(r.Name, r.Subject)
		h.int32(r.Version)
	}
	if m := c.Metadata; h.flag(m != nil) {
		h.length(len(m.Tags))
		for _, path := range h.sorted(maps.Keys(m.Tags)) {
			h.text(path)
			h.list(m.Tags[path])
		}
		h.pairs(m.Properties)
		h.list(m.Sensitive)
	}
	if set := c.RuleSet; h.flag(set != nil) {
		for _, rules := range [][]Rule{set.Migration, set.Domain, set.Encoding} {
			h.length(len(rules))
			for _, r := range rules {
				h.text(r.Name, r.Doc, r.Kind, r.Mode, r.Type)
				h.list(r.Tags)
				h.pairs(r.Params)
				h.text(r.Expr, r.OnSuccess, r.OnFailure)
				h.flag(r.Disabled)
			}
		}
		h.text(set.EnableAt)
	}
}
