package schema

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
)

// SameText reports whether two schemas differ at most in white space, in the order of JSON members, and in the spelling of
// floating-point numbers, which include integers beyond 64 bits. It does not require valid schemas.
func SameText(a, b string) bool {
	if a == b {
		return true
	}
	valueA, errA := input.ParseJSON([]byte(a))
	valueB, errB := input.ParseJSON([]byte(b))
	if errA == nil && errB == nil {
		return bytes.Equal(unifyFloats(valueA.Append(nil, true)), unifyFloats(valueB.Append(nil, true)))
	}
	return strings.Join(strings.Fields(a), " ") == strings.Join(strings.Fields(b), " ")
}

// stringOrNumber matches a JSON string, or the sign, the whole part, the fraction and the exponent of a number.
var stringOrNumber = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?`)

// unifyFloats spells each number in one way, unless it is an integer of 64 bits. Karapace rounds larger ones.
func unifyFloats(document []byte) []byte {
	return stringOrNumber.ReplaceAllFunc(document, func(token []byte) []byte {
		f, err := strconv.ParseFloat(string(token), 64)
		_, errSigned := strconv.ParseInt(string(token), 10, 64)
		_, errUnsigned := strconv.ParseUint(string(token), 10, 64)
		if err != nil || errSigned == nil || errUnsigned == nil {
			return token
		}
		return strconv.AppendFloat(nil, f, 'e', -1, 64)
	})
}

// EqualJSON reports whether the canonical texts of two JSON schemas differ at most in the notation of numbers. Confluent
// prints them as Java's BigDecimal does, so it stores 1e-7 and 0.0000001 as 1E-7, but tells 1.0 from 1.
func EqualJSON(a, b string) bool {
	return avro.MayBeIdentical(a, b) && stringOrNumber.ReplaceAllStringFunc(a, unifyNumber) == stringOrNumber.ReplaceAllStringFunc(b, unifyNumber)
}

// unifyNumber writes a number as its digits and an exponent. It leaves a string as it is.
func unifyNumber(token string) string {
	if token[0] == '"' {
		return token
	}
	parts := stringOrNumber.FindStringSubmatch(token)
	sign, digits := parts[1], strings.TrimLeft(parts[2]+parts[3], "0")
	exponent, _ := strconv.Atoi(parts[4]) // 0 if there is none
	if digits == "" {
		sign = ""
	}
	return sign + digits + "e" + strconv.Itoa(exponent-len(parts[3]))
}
