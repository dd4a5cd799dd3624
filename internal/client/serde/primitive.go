package serde

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/client"
)

// choice is a decoder that a user has selected. The zero value applies schemas, and otherwise detects the format.
type choice string

// Choices are the decoders that a user can select.
var Choices = []string{"auto", "text", "int", "uint", "float", "uuid", "hex"}

// parseChoice accepts one of Choices, or "" for the first.
func parseChoice(name string) (choice, error) {
	if name == "" || name == Choices[0] {
		return "", nil
	}
	if !slices.Contains(Choices, name) {
		return "", client.Invalidf("unknown decoder %q; expected one of %s", name, strings.Join(Choices, ", "))
	}
	return choice(name), nil
}

// apply reads numbers as big-endian, as Kafka's serializers write them, and takes their width from the data.
func (c choice) apply(data []byte) Payload {
	size := len(data)
	isInteger := size == 1 || size == 2 || size == 4 || size == 8
	switch {
	case c == "" || data == nil:
		return Payload{Data: data}
	case c == "text" && !utf8.Valid(data):
		return Payload{Data: []byte(strings.ToValidUTF8(string(data), "\uFFFD")), chosen: Text, Warning: errors.New("the text is not valid UTF-8")}
	case c == "text":
		return Payload{Data: data, chosen: Text}
	case c == "hex":
		return Payload{Data: hex.AppendEncode([]byte{}, data), chosen: HexDigits}
	case c == "int" && isInteger:
		return Payload{Data: signedInteger(data).Append(nil, 10), chosen: Number}
	case c == "uint" && isInteger:
		return Payload{Data: new(big.Int).SetBytes(data).Append(nil, 10), chosen: Number}
	case c == "float" && size == 4:
		return Payload{Data: floatJSON(math.Float32frombits(binary.BigEndian.Uint32(data))), chosen: Number}
	case c == "float" && size == 8:
		return Payload{Data: floatJSON(math.Float64frombits(binary.BigEndian.Uint64(data))), chosen: Number}
	case c == "uuid" && size == 16:
		return Payload{Data: []byte(formatUUID(data)), chosen: UUID}
	case c == "uuid" && isUUIDText(string(data)): // as Kafka's UUIDSerializer writes it
		return Payload{Data: data, chosen: UUID}
	}
	return Payload{Data: data, Err: fmt.Errorf("cannot decode %s as %s; select another decoder", client.Plural(size, "byte"), c)}
}

// floatJSON uses an exponent only for very large and very small numbers.
func floatJSON[F float32 | float64](f F) []byte {
	if finite, err := json.Marshal(f); err == nil {
		return finite
	}
	var w jsonWriter
	w.float(float64(f), 64)
	return w.out
}

func formatUUID(b []byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func isUUIDText(s string) bool {
	b, _ := hex.DecodeString(strings.ReplaceAll(s, "-", ""))
	return len(b) == 16 && strings.EqualFold(formatUUID(b), s)
}
