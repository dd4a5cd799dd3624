package state

import (
	"bytes"
	"encoding/json"

	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

const (
	// MaxRequestBytes bounds the body of a request, and therefore also a schema that is imported as text.
	MaxRequestBytes = 4 << 20
	// MaxRequestValues bounds the elements and members of a body. Decoded, each can take 50 times its size.
	MaxRequestValues = 20_000

	// importBytes and importValues bound what an import sends besides the schema, such as its number and its GUID.
	importBytes, importValues = 256, 8
)

// CountValues returns an upper bound of the values in the arrays and objects of a JSON text.
func CountValues(body []byte) (n int) {
	inString := false
	for i := 0; i < len(body); i++ {
		switch b := body[i]; {
		case b == '"':
			inString = !inString
		case inString && b == '\\':
			i++
		case !inString && (b == ',' || b == '[' || b == '{'):
			n++
		}
	}
	return n
}

// FitsRequest reports whether the import of another registry's schema stays within the limits of a request. Escapes can make
// the request several times as large as the text.
func FitsRequest(theirs *schemalog.Schema) bool {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false) // like the client of a copy
	err := encoder.Encode(theirs)
	return err == nil && body.Len()+importBytes <= MaxRequestBytes && CountValues(body.Bytes())+importValues <= MaxRequestValues
}
