package state

import (
	"bytes"
	"compress/flate"
	"errors"
	"io"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// Confluent finds the ID of a registration by its GUID, and rejects the registration if that ID has another text. An export
// therefore needs the text from which the GUID of a copied Protobuf schema derives.

// maxSourceBytes keeps Schema.Source from making a record too large.
const maxSourceBytes = 32 << 10

// sourceOf returns Schema.Source for an import. It is nil if clients may read the sent text differently from the candidate's.
func sourceOf(sub *Submission, c *candidate, guid string) ([]byte, error) {
	if !sub.Copied || sub.FirstLevel || c.Type != schema.Protobuf || c.parsed == nil || sub.Text == c.Text || guid != sub.guid() {
		return nil, nil
	}
	parsed, isDescriptor := c.parsed.Protobuf(), !strings.Contains(sub.Text, " ")
	mayShift := c.normalized || c.rewritten || parsed.Ambiguous() || parsed.ShiftsInReprint() || parsed.HasPlaceholders()
	if isDescriptor || mayShift || protobuf.JavaRejects(c.Text) || protobuf.Served(sub.Text) != sub.Text {
		return nil, nil
	}
	var source bytes.Buffer
	w, err := flate.NewWriterDict(&source, flate.DefaultCompression, []byte(c.Text))
	if err != nil {
		return nil, err
	}
	_, err = io.WriteString(w, sub.Text)
	err = errors.Join(err, w.Close())
	if err != nil || source.Len() > maxSourceBytes {
		return nil, err
	}
	return source.Bytes(), nil
}

// AsCopied returns the content from which the GUID derives, if that content is known. Its metadata can be empty.
func (s *Schema) AsCopied() (_ Content, known bool) {
	content := s.Served()
	if s.Source != nil {
		text, err := io.ReadAll(io.LimitReader(flate.NewReaderDict(bytes.NewReader(s.Source), []byte(s.Text)), schema.MaxSize))
		if err != nil {
			return Content{}, false
		}
		content.Text = string(text)
	}
	if content.Metadata == nil && content.guid() != s.GUID {
		content.Metadata = new(Metadata)
	}
	return content, content.guid() == s.GUID
}

// HasForeignGUID reports whether a schema has a GUID that no registration here would have given it.
func (s *State) HasForeignGUID(stored *Schema) bool {
	return !stored.HasDerivedGUID() && stored.GUID != s.digestGUID(stored)
}
