package records

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/term"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// nextRecord yields one record after the other, and io.EOF after the last.
type nextRecord func() (*kgo.Record, error)

// recordInput is how records stand in the inputs of produce.
type recordInput struct {
	shape
	separator, delimiter string // unescaped; separator "": lines have no keys
	layout               string
	json, whole          bool
	exact                bool // -D is given: a carriage return before it belongs to the record
	encodesKeys          bool // see messages.JSONReader
}

// reader returns the function that reads the records of one input, none of which can be endless.
func (i recordInput) reader(in io.Reader) (nextRecord, error) {
	l := &limited{in: in, most: 2 * requestBytes} // UTF-16 and hexadecimal digits have two bytes for one
	if i.json {
		l.most *= 3 // escapes are longer, and the decoder reads as much again ahead
	}
	next, err := i.parser(l)
	return func() (*kgo.Record, error) {
		l.read = 0
		return next()
	}, err
}

// limited ends an input in which a record does not end, as that of a wrong delimiter, before it takes all memory.
type limited struct {
	in         io.Reader
	read, most int // since the last record
}

func (l *limited) Read(p []byte) (int, error) {
	if l.read > l.most {
		return 0, fmt.Errorf("the record is longer than %d bytes, and a request is limited to %d", l.read, requestBytes)
	}
	n, err := l.in.Read(p)
	l.read += n
	return n, err
}

// parser returns the function that reads the records of one input. Text is converted to UTF-8, whatever system has written it. Inputs
// that may have binary data are not converted: a whole input as one record, and a layout with lengths.
func (i recordInput) parser(in io.Reader) (nextRecord, error) {
	switch {
	case i.json:
		records := messages.NewJSONReader(text.NewReader(in))
		records.EncodesKeys = i.encodesKeys
		return records.Next, nil
	case i.whole:
		done := false
		return func() (*kgo.Record, error) {
			if done {
				return nil, io.EOF
			}
			done = true
			value, err := io.ReadAll(in)
			if err != nil {
				return nil, err
			}
			return i.record(nil, value)
		}, nil
	case i.layout != "":
		return i.layoutReader(in)
	}
	in = text.NewReader(in)
	if !i.exact {
		in = text.LineFeeds(in)
	}
	lines := bufio.NewReaderSize(in, 64<<10)
	unit := "line"
	if i.delimiter != "\n" {
		unit = "record"
	}
	return numbered(unit, func() (*kgo.Record, error) {
		line, err := readUntil(lines, i.delimiter)
		if err != nil {
			return nil, err
		}
		if key, value, ok := bytes.Cut(line, []byte(i.separator)); i.separator != "" && ok {
			return i.record(key, value)
		}
		return i.record(nil, line) // a line without a separator has no key
	}), nil
}

// layoutReader reads records that stand in a layout.
func (i recordInput) layoutReader(in io.Reader) (nextRecord, error) {
	verbs := []string{"%%", "%%", "%s", "%v", "%S", "%V", "\n", `\n`}
	if !strings.Contains(i.layout, "%t") { // %T is the length of a topic only where there is one, else the timestamp that consume prints
		verbs = append(verbs, "%T", "%d")
	}
	layout := strings.NewReplacer(verbs...).Replace(i.layout)
	binary, lines := lengths.MatchString(layout), strings.HasSuffix(layout, `\n`)
	if !binary {
		in = text.NewReader(in)
		if strings.Contains(layout, `\n`) && !strings.Contains(layout, `\r`) {
			in = text.LineFeeds(in)
		}
	}
	if lines {
		in = &lastLine{in: in}
	}
	r, err := kgo.NewRecordReader(in, layout)
	if err != nil {
		return nil, command.Usagef("--layout %s: %v", i.layout, err)
	}
	if binary || !lines || strings.Count(layout, `\n`) > 1 {
		return numbered("record", r.ReadRecord), nil
	}
	return i.lineByLine(bufio.NewReaderSize(in, 64<<10), r), nil
}

// lineByLine reads records of a line each. The library would read on in the next line where one lacks a field, and make one record of both. Empty lines
// between the records are passed over, unless they have all fields.
func (i recordInput) lineByLine(lines *bufio.Reader, r *kgo.RecordReader) nextRecord {
	n := 0
	return func() (*kgo.Record, error) {
		for {
			line, err := readUntil(lines, "\n")
			if err != nil {
				return nil, err
			}
			n++
			r.SetReader(bytes.NewReader(append(line, '\n')))
			record, err := r.ReadRecord()
			if err == nil {
				return record, nil
			}
			if len(line) == 0 {
				continue
			}
			if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
				err = errors.New("a field is missing")
			}
			return nil, fmt.Errorf("line %d does not match the layout %s: %w", n, i.layout, err)
		}
	}
}

// lengths matches the verbs of a layout that read as many bytes as a number before them says, or a form of their own.
var lengths = regexp.MustCompile(`%[KVTH]|%[kvs]\{`)

// numbered says in which line or record of an input an error is.
func numbered(unit string, next nextRecord) nextRecord {
	n := 0
	return func() (*kgo.Record, error) {
		n++
		r, err := next()
		if err != nil && !errors.Is(err, io.EOF) {
			err = fmt.Errorf("%s %d: %w", unit, n, err)
		}
		return r, err
	}
}

// record makes a record of a key (nil: none) and a value as they stand in the input.
func (i recordInput) record(key, value []byte) (*kgo.Record, error) {
	r := &kgo.Record{}
	var err error
	if key != nil {
		if r.Key, err = i.parse(key); err != nil {
			return nil, err
		}
	}
	r.Value, err = i.parse(value)
	return r, err
}

// readUntil reads up to a delimiter, which is left out. Text after the last delimiter counts unless it is empty.
func readUntil(r *bufio.Reader, delimiter string) ([]byte, error) {
	var line []byte
	for {
		part, err := r.ReadSlice(delimiter[len(delimiter)-1])
		line = append(line, part...)
		switch {
		case err == nil && bytes.HasSuffix(line, []byte(delimiter)):
			return line[:len(line)-len(delimiter)], nil
		case errors.Is(err, io.EOF) && len(line) > 0:
			return line, nil
		case err != nil && !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		}
	}
}

// readInputs yields the records of files one after the other; - is standard input.
func (i recordInput) readInputs(env *command.Env, paths []string) (nextRecord, error) {
	if len(paths) == 0 {
		paths = []string{"-"}
	}
	if _, err := i.reader(strings.NewReader("")); err != nil {
		return nil, err // wrong usage is reported before a file is opened
	}
	var next nextRecord
	var file *os.File
	at := 0
	return func() (*kgo.Record, error) {
		for {
			if next == nil {
				if at == len(paths) {
					return nil, io.EOF
				}
				in := env.In
				if paths[at] != "-" {
					f, err := os.Open(paths[at])
					if err != nil {
						return nil, err
					}
					file, in = f, f
				} else if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
					fmt.Fprintln(env.Err, "enter one record per line; finish with Ctrl-D")
				}
				next, _ = i.reader(in)
			}
			r, err := next()
			if err == nil {
				return r, nil
			}
			if file != nil {
				_ = file.Close() // it was only read
				file = nil
			}
			if !errors.Is(err, io.EOF) {
				return nil, fmt.Errorf("%s: %w", command.InputName(paths[at]), err)
			}
			next = nil
			at++
		}
	}, nil
}
