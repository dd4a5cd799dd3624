package serde

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	// maxDepth bounds the nesting of a decoded value.
	maxDepth = 1000
	// maxDecimalSize bounds the bytes and the scale of a decimal, because printing it takes superlinear time.
	maxDecimalSize = 1000
	// undecodedMember marks an object that is not fully decoded.
	undecodedMember = "@undecoded"
)

// jsonWriter builds compact JSON, in which a marker replaces each value that cannot be decoded.
type jsonWriter struct {
	out     []byte
	warning error // the reason for the first marker
}

func (w *jsonWriter) raw(s string) { w.out = append(w.out, s...) }

// comma starts an element of an object or array.
func (w *jsonWriter) comma() {
	if last := w.out[len(w.out)-1]; last != '{' && last != '[' {
		w.raw(",")
	}
}

func (w *jsonWriter) key(name string) {
	w.comma()
	w.string(name)
	w.raw(":")
}

// dataKey writes the key of a map. It escapes one that would look like a marker.
func (w *jsonWriter) dataKey(name string) {
	if !utf8.ValidString(name) {
		w.mark("a map key is not valid UTF-8")
	}
	if name != undecodedMember {
		w.key(name)
		return
	}
	w.comma()
	w.raw(`"\u0040` + undecodedMember[1:] + `":`)
}

// insertType adds typeMember to the object that starts at an offset of the output.
func (w *jsonWriter) insertType(start int, name string) {
	member := jsonWriter{out: []byte("{")}
	member.key(typeMember)
	member.string(name)
	if w.out[start+1] != '}' {
		member.raw(",")
	}
	w.out = slices.Replace(w.out, start, start+1, member.out...)
}

func (w *jsonWriter) string(s string) {
	w.raw(`"`)
	for _, r := range s {
		w.char(r, r == '\u2028' || r == '\u2029')
	}
	w.raw(`"`)
}

// char writes a character of a string, escaped if JSON or the caller requires it.
func (w *jsonWriter) char(r rune, escape bool) {
	if r >= ' ' && r != '"' && r != '\\' && !escape {
		w.out = utf8.AppendRune(w.out, r)
	} else if i := strings.IndexRune("\"\\\b\f\n\r\t", r); i >= 0 {
		w.out = append(w.out, '\\', `"\bfnrt`[i])
	} else {
		w.out = fmt.Appendf(w.out, `\u%04x`, r)
	}
}

// text writes bytes that should be UTF-8.
func (w *jsonWriter) text(data []byte) {
	if utf8.Valid(data) {
		w.string(string(data))
	} else {
		w.undecoded("a string is not valid UTF-8", data)
	}
}

func (w *jsonWriter) float(f float64, bits int) {
	switch {
	case math.IsNaN(f):
		w.string("NaN")
	case math.IsInf(f, 1):
		w.string("Infinity")
	case math.IsInf(f, -1):
		w.string("-Infinity")
	default:
		w.out = strconv.AppendFloat(w.out, f, 'g', -1, bits)
	}
}

// decimal writes a big-endian two's complement integer, divided by 10 to the power of scale.
func (w *jsonWriter) decimal(unscaled []byte, scale int64) {
	if len(unscaled) > maxDecimalSize || scale > maxDecimalSize || scale < -maxDecimalSize {
		w.undecoded(fmt.Sprintf("a decimal of scale %d has too many digits", scale), unscaled)
		return
	}
	n := signedInteger(unscaled)
	if scale < 0 { // trailing zeros would lose the scale
		w.out = fmt.Appendf(w.out, "%de%d", n, -scale)
		return
	}
	power := new(big.Int).Exp(big.NewInt(10), big.NewInt(scale), nil)
	w.raw(new(big.Rat).SetFrac(n, power).FloatString(int(scale)))
}

func signedInteger(bigEndian []byte) *big.Int {
	n := new(big.Int).SetBytes(bigEndian)
	if len(bigEndian) > 0 && bigEndian[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(bigEndian))))
	}
	return n
}

// mark adds the reason why an object is not fully decoded.
func (w *jsonWriter) mark(reason string) {
	if w.warning == nil {
		w.warning = errors.New(reason)
	}
	w.key(undecodedMember)
	w.string(reason)
}

func (w *jsonWriter) undecoded(reason string, data []byte) {
	w.raw("{")
	w.mark(reason)
	if utf8.Valid(data) {
		w.key("text")
		w.string(string(data))
	} else {
		w.key("base64")
		w.string(base64.StdEncoding.EncodeToString(data))
	}
	w.raw("}")
}

func (w *jsonWriter) undecodedNumber(reason string, n int64) {
	w.raw("{")
	w.mark(reason)
	w.out = fmt.Appendf(w.out, `,"number":%d}`, n)
}
