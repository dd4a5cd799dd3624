package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"math"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema/input"
)

// decode reads the body, a JSON object, into each target. It ignores unknown fields.
func (c *call) decode(targets ...any) error {
	if err := c.takeTurn(); err != nil {
		return err
	}
	body := bytes.TrimSpace(text.Decode(c.body))
	switch {
	case len(body) == 0 || string(body) == "null":
		return state.Errorf(http.StatusUnprocessableEntity, "The request has no body; send a JSON object.")
	case !utf8.Valid(body):
		return state.Errorf(http.StatusBadRequest, "The request body is not valid UTF-8.")
	case state.CountValues(body) > state.MaxRequestValues:
		return state.Errorf(state.CodeTooLarge, "The request body has more than %d JSON values outside of the schema.", state.MaxRequestValues)
	}
	for _, target := range targets {
		err := unmarshal(body, target)
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			place := input.LocateSyntaxError(text.Decode(c.body))
			return state.Errorf(http.StatusBadRequest, "The request body is not valid JSON at %s: %v.", place, syntax)
		}
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			field := wrong.Field[strings.LastIndex(wrong.Field, ".")+1:]
			if field == "" {
				return state.Errorf(http.StatusBadRequest, "The request body must be a JSON object.")
			}
			return state.Errorf(http.StatusBadRequest, "The field %q cannot be a JSON %.40s.", field, wrong.Value)
		} else if err != nil {
			return state.Errorf(http.StatusBadRequest, "The request body is not valid JSON: %v.", err)
		}
	}
	return nil
}

// sentMetadata distinguishes null properties from empty ones, unlike state.Metadata.
type sentMetadata struct{ Properties map[string]json.RawMessage }

func (m sentMetadata) nullProperties() (names []string) {
	for name, value := range m.Properties {
		if string(value) == "null" {
			names = append(names, name)
		}
	}
	return names
}

// removeNulls removes the null properties from the same metadata in its decoded form.
func (m sentMetadata) removeNulls(decoded *state.Metadata) {
	if decoded != nil {
		for _, name := range m.nullProperties() {
			delete(decoded.Properties, name)
		}
	}
}

// flag returns a boolean parameter. As in Java, anything but "true" in any case is false.
func (c *call) flag(name string) bool { return strings.EqualFold(c.query.Get(name), "true") }

// filter returns what the parameter "deleted" selects.
func (c *call) filter() state.Filter {
	if c.flag("deleted") {
		return state.All
	}
	return state.Live
}

// listFilter is filter for the lists that also have the parameter "deletedOnly".
func (c *call) listFilter() state.Filter {
	if c.flag("deletedOnly") {
		return state.OnlyDeleted
	}
	return c.filter()
}

// subjectPrefix returns the parameter of that name, without a context.
func (c *call) subjectPrefix() string {
	return strings.TrimPrefix(strings.TrimPrefix(c.query.Get("subjectPrefix"), ":*:"), ":.:")
}

// versionNumber returns the version in the path.
func (c *call) versionNumber() (int32, error) { return parseVersion(c.vars["version"]) }

func parseVersion(version string) (int32, error) {
	version = strings.TrimSpace(version)
	if strings.EqualFold(version, "latest") {
		return state.Latest, nil
	}
	n, err := strconv.ParseInt(version, 10, 32)
	if err != nil || n <= 0 && int32(n) != state.Latest {
		return 0, state.Errorf(state.CodeInvalidVersion, "The specified version '%.40s' is not a valid version id. "+
			"Use a number from 1 to %d, or \"latest\".", version, math.MaxInt32)
	}
	return int32(n), nil
}

func (c *call) integer(name string, absent int) (int, error) {
	if c.query.Get(name) == "" {
		return absent, nil
	}
	n, err := strconv.ParseInt(c.query.Get(name), 10, 32)
	if err != nil {
		return 0, state.Errorf(http.StatusBadRequest, "The parameter %s must be a 32-bit integer.", name)
	}
	return int(n), nil
}

const unlimited = math.MaxInt

// page encodes the items that the parameters "offset" and "limit" select, and at most maxItems. It stops as soon as the
// response is too large.
func page[T any](c *call, items iter.Seq[T], maxItems int) (any, error) {
	skip, err := c.integer("offset", 0)
	if err != nil {
		return nil, err
	}
	limit, err := c.integer("limit", 0)
	if err != nil {
		return nil, err
	}
	if limit <= 0 || limit > maxItems {
		limit = maxItems
	}
	if err := c.takeTurn(); err != nil {
		return nil, err
	}
	list := verbatim("[")
	for item := range items {
		skip--
		if skip >= 0 {
			continue
		}
		encoded, err := encode(item)
		if err != nil || len(list)+len(encoded) >= maxResponse {
			return nil, errResponseTooLarge
		}
		list = append(append(list, encoded...), ',')
		limit--
		if limit == 0 {
			break
		}
	}
	return verbatim(append(bytes.TrimSuffix(list, []byte(",")), ']')), nil
}
