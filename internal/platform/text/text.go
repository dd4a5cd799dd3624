// Package text reads the text that people give in files and pipes, whatever system wrote it: UTF-8 with or without a
// byte order mark, and UTF-16 with one, as Notepad, Excel and PowerShell save it.
//
// State: a reader belongs to one goroutine; the package starts none.
package text

import (
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// marks are the byte order marks, with the encoding of the text behind them; nil: UTF-8.
var marks = []struct {
	bytes    []byte
	encoding encoding.Encoding
}{
	{[]byte{0xEF, 0xBB, 0xBF}, nil},
	{[]byte{0xFF, 0xFE}, unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)},
	{[]byte{0xFE, 0xFF}, unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)},
}

// NewReader returns a reader of what in holds, as UTF-8 and without a byte order mark. What begins with no mark passes
// byte for byte. It reads no further ahead than it must: a person may be typing, or a program writing now and then.
func NewReader(in io.Reader) io.Reader { return &reader{in: in} }

type reader struct {
	in    io.Reader
	begun bool
}

func (r *reader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if !r.begun {
		r.begun = true
		r.in = behindMark(r.in)
	}
	return r.in.Read(p)
}

// behindMark reads a mark, if there is one, and returns what yields the text after it.
func behindMark(in io.Reader) io.Reader {
	var head []byte
	for {
		possible := false
		for _, m := range marks {
			if bytes.Equal(head, m.bytes) {
				if m.encoding == nil {
					return in
				}
				return m.encoding.NewDecoder().Reader(in)
			}
			possible = possible || bytes.HasPrefix(m.bytes, head)
		}
		if !possible {
			return io.MultiReader(bytes.NewReader(head), in)
		}
		var next [1]byte
		n, err := io.ReadFull(in, next[:])
		head = append(head, next[:n]...)
		if errors.Is(err, io.EOF) {
			return bytes.NewReader(head)
		}
		if err != nil {
			return io.MultiReader(bytes.NewReader(head), failed{err})
		}
	}
}

// LineFeeds returns a reader of what in holds, with a line feed where Windows writes two characters at the end of a line.
func LineFeeds(in io.Reader) io.Reader { return transform.NewReader(in, windowsLines{}) }

// windowsLines drops the carriage returns before line feeds.
type windowsLines struct{ transform.NopResetter }

// Transform implements transform.Transformer.
func (windowsLines) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	for nSrc < len(src) {
		part := src[nSrc:]
		if part[0] == '\r' {
			if len(part) == 1 && !atEOF && nDst > 0 {
				return nDst, nSrc, transform.ErrShortDst // at ErrShortSrc the lines before would wait for what comes next, too
			}
			if len(part) == 1 && !atEOF {
				return nDst, nSrc, transform.ErrShortSrc
			}
			if len(part) > 1 && part[1] == '\n' {
				part = part[1:]
				nSrc++
			}
		}
		if at := bytes.IndexByte(part[1:], '\r'); at >= 0 {
			part = part[:at+1]
		}
		n := copy(dst[nDst:], part)
		nDst += n
		nSrc += n
		if n < len(part) {
			return nDst, nSrc, transform.ErrShortDst
		}
	}
	return nDst, nSrc, nil
}

// failed is a reader that has failed.
type failed struct{ err error }

func (f failed) Read([]byte) (int, error) { return 0, f.err }
