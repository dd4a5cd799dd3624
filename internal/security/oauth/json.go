package oauth

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4/json" // tells aud from AUD, which a user may be able to add, and takes no claim twice
)

// The decoder needs far more memory for a member, and for a level, than the few bytes that it takes to write them. What lies within a member that is
// not read, such as a list of groups, costs nothing.
const (
	maxMembers = 128
	maxDepth   = 32
)

// unmarshal is json.Unmarshal for a part of a token, with memory that is a small multiple of its size.
func unmarshal(text []byte, v any) error {
	if !utf8.Valid(text) {
		return errors.New("invalid UTF-8")
	}
	members, depth, quoted := 1, 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		case c == ',' && depth == 1:
			members++
		}
		if members > maxMembers || depth > maxDepth {
			return fmt.Errorf("more than %d members or %d levels of nesting", maxMembers, maxDepth)
		}
	}
	return json.Unmarshal(text, v)
}
