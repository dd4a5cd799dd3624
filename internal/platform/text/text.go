// Package text reads user-supplied text from files and pipes, whichever system wrote it: UTF-8 with or without a byte
// order mark, UTF-16 with one (as Notepad, Excel and PowerShell save it), and lines that end in LF, CRLF or CR. It
// also parses Java properties files.
//
// A reader is not safe for concurrent use. The package starts no goroutine.
package text

import (
	"bytes"
	"errors"
	"io"
	"strings"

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
func NewReader(in io.Reader) io.Reader { return &reader{in: in, begin: behindMark} }

// reader defers the inspection of its input to the first Read.
type reader struct {
	in    io.Reader
	begin func(io.Reader) io.Reader // returns what replaces in; nil once it was called
}

func (r *reader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if r.begin != nil {
		r.in, r.begin = r.begin(r.in), nil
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

// Decode returns the content of a text file in UTF-8, without a byte order mark, and with LF for each CRLF and CR.
func Decode(content []byte) []byte {
	content, _ = io.ReadAll(NewReader(bytes.NewReader(content))) // the decoders replace invalid input and do not fail
	return []byte(toLineFeeds.Replace(string(content)))
}

var toLineFeeds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// LineFeeds returns a reader of lines of data that yields LF for each line ending. CRLF is always a line ending. CR
// alone is one only if the first maxFirstLine bytes have no LF: between other line endings it is part of the data.
func LineFeeds(in io.Reader) io.Reader { return &reader{in: in, begin: byLineEnding} }

const maxFirstLine = 1 << 20

// byLineEnding reads up to the first LF, which a reader of lines waits for anyway, and selects the conversion.
func byLineEnding(in io.Reader) io.Reader {
	var head []byte
	var err error
	chunk, lineFeed := make([]byte, 4<<10), false
	for !lineFeed && err == nil && len(head) < maxFirstLine {
		var n int
		n, err = in.Read(chunk)
		head, lineFeed = append(head, chunk[:n]...), bytes.IndexByte(chunk[:n], '\n') >= 0
	}
	if err != nil {
		in = failed{err}
	}
	lines := transform.NewReader(io.MultiReader(bytes.NewReader(head), in), windowsLines{})
	if !lineFeed && bytes.IndexByte(head, '\r') >= 0 {
		return carriageReturns{lines}
	}
	return lines
}

// carriageReturns replaces each CR with LF.
type carriageReturns struct{ in io.Reader }

func (c carriageReturns) Read(p []byte) (int, error) {
	n, err := c.in.Read(p)
	for i, b := range p[:n] {
		if b == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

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
