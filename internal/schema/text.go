package schema

import (
	"errors"
	"hash/maphash"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/chronik-stream/chronik/internal/schema/input"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// SameText reports whether two schemas differ at most in white space, in the order of JSON members, and in the spelling of
// floating-point numbers, which include integers beyond 64 bits. It does not require valid schemas.
func SameText(a, b string) bool { return a == b || Unified(a) == Unified(b) }

// Unified returns one text for all schemas that SameText considers equal. Stored digests cover it, so it must not change.
func Unified(text string) string {
	value, err := input.ParseJSON([]byte(text))
	if err != nil {
		return strings.Join(strings.Fields(text), " ")
	}
	return string(unifyFloats(value.Append(nil, true)))
}

// InJavaOrder sorts the members of a normalized JSON schema by UTF-16 units, as Confluent does. Chronik sorts them by code points,
// which differs only for characters that need two units.
func InJavaOrder(normalized string) string {
	if !strings.ContainsFunc(normalized, func(r rune) bool { return utf16.RuneLen(r) == 2 }) {
		return normalized
	}
	v, err := input.ParseJSON([]byte(normalized))
	if err != nil {
		return normalized
	}
	return string(v.AppendOrdered(nil, func(members []input.Member) []input.Member {
		return slices.SortedFunc(slices.Values(members), func(a, b input.Member) int {
			return slices.Compare(utf16.Encode([]rune(a.Name)), utf16.Encode([]rune(b.Name)))
		})
	}))
}

// stringOrNumber matches a JSON string, or the sign, the whole part, the fraction and the exponent of a number.
var stringOrNumber = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?`)

// unifyFloats spells each number in one way, unless it is an integer of 64 bits. Karapace rounds larger ones.
func unifyFloats(document []byte) []byte {
	return stringOrNumber.ReplaceAllFunc(document, func(token []byte) []byte {
		if string(token) == "-0" { // an integer, which Karapace stores without the sign
			return token[1:]
		}
		f, err := strconv.ParseFloat(string(token), 64)
		_, errSigned := strconv.ParseInt(string(token), 10, 64)
		_, errUnsigned := strconv.ParseUint(string(token), 10, 64)
		if err != nil || errSigned == nil || errUnsigned == nil {
			return token
		}
		return strconv.AppendFloat(nil, f, 'e', -1, 64)
	})
}

// MayBeEqual is false only if the canonical texts of two Avro or JSON schemas differ in more than order and the spelling of numbers.
// It is far cheaper than parsing them.
func MayBeEqual(a, b string) bool { return sumOfWords(a) == sumOfWords(b) }

// Outline returns a hash that all spellings of a schema share, given their canonical texts. It is valid only within a process.
func Outline(t Type, text string) uint64 {
	if t != Protobuf {
		return sumOfWords(text)
	}
	pkg, message := protobuf.LeadingNames(text)
	return maphash.Comparable(wordSeed, [2]string{pkg, message})
}

var wordSeed = maphash.MakeSeed()

// sumOfWords ignores quotes, because Avro accepts a quoted number as a default.
func sumOfWords(text string) (sum uint64) {
	start := 0
	for i := range len(text) { // each schema ends with a delimiter, or is a Boolean
		switch text[i] {
		case '"', ',', ':', '[', ']', '{', '}':
			if start < i {
				sum += hashWord(text[start:i])
			}
			start = i + 1
		}
	}
	return sum
}

func hashWord(word string) uint64 {
	if first := word[0]; first == '-' || '0' <= first && first <= '9' || word == "Infinity" {
		number, err := strconv.ParseFloat(word, 64)
		if err == nil || errors.Is(err, strconv.ErrRange) {
			return maphash.Comparable(wordSeed, float32(number)) // normalization can round it to an Avro float
		}
	}
	return maphash.String(wordSeed, strings.TrimPrefix(word, ".")) // release 0.4.0 stores fewer Avro names with that prefix
}

// EqualJSON reports whether the canonical texts of two JSON schemas differ at most in the notation of numbers. Confluent
// prints them as Java's BigDecimal does, so it stores 1e-7 and 0.0000001 as 1E-7, but tells 1.0 from 1.
func EqualJSON(a, b string) bool {
	return MayBeEqual(a, b) && stringOrNumber.ReplaceAllStringFunc(a, unifyNumber) == stringOrNumber.ReplaceAllStringFunc(b, unifyNumber)
}

// EqualJSONValues is like EqualJSON, but also ignores the trailing zeros of a fraction, which Karapace does not keep. It tells 1.0 from 1.
func EqualJSONValues(a, b string) bool {
	return MayBeEqual(a, b) && stringOrNumber.ReplaceAllStringFunc(a, unifyValue) == stringOrNumber.ReplaceAllStringFunc(b, unifyValue)
}

func unifyValue(token string) string {
	if token == "-0" { // an integer, which Karapace stores without the sign
		return "0"
	}
	if token[0] == '"' || !strings.ContainsAny(token, ".eE") {
		return token
	}
	digits, exponent, _ := strings.Cut(unifyNumber(token), "e")
	significant := strings.TrimRight(digits, "0")
	if significant == "" {
		return "0e0"
	}
	n, _ := strconv.Atoi(exponent) // unifyNumber has written it
	return significant + "e" + strconv.Itoa(n+len(digits)-len(significant))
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

// SortedKeysWarning describes the subjects of keys from Karapace whose normal form other subjects find only with normalization.
func SortedKeysWarning(subjects string) string {
	return "the subjects " + subjects + " have JSON schemas or unsorted references from Karapace, which can get another ID in a further " +
		"subject, so that joins miss equal keys; set normalize.schemas=true in their key serializers"
}
