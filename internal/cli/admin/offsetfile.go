package admin

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// readOffsets reads lines of topic,partition,offset, as --export and Kafka's tool write them.
func (c *connection) readOffsets(path string) (kadm.Offsets, error) {
	in := c.In
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("cannot read the offsets: %w", err)
		}
		defer f.Close()
		in = f
	}
	offsets, err := parseOffsets(in)
	if err != nil {
		return nil, fmt.Errorf("cannot read the offsets in %s: %w; each line must be topic,partition,offset", command.InputName(path), err)
	}
	return offsets, nil
}

// parseOffsets reads them as spreadsheets save them, too: with semicolons or tabs, and with a head.
func parseOffsets(in io.Reader) (kadm.Offsets, error) {
	lines := bufio.NewReader(text.LineFeeds(text.NewReader(in)))
	r := csv.NewReader(lines)
	r.FieldsPerRecord, r.Comment, r.TrimLeadingSpace = -1, '#', true
	begin, _ := lines.Peek(lines.Size()) // less of it is no error
	for line := range strings.Lines(string(begin)) {
		if at := strings.IndexAny(line, ",;\t"); at >= 0 && line[0] != '#' {
			r.Comma = rune(line[at])
			break
		}
	}
	var offsets kadm.Offsets
	for {
		fields, err := r.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		var parse *csv.ParseError
		if errors.As(err, &parse) {
			return nil, fmt.Errorf("line %d: %w", parse.Line, parse.Err)
		}
		if err != nil {
			return nil, err
		}
		line, _ := r.FieldPos(0)
		for i, f := range fields {
			fields[i] = strings.TrimSpace(f)
		}
		for len(fields) > 0 && fields[len(fields)-1] == "" { // columns that a spreadsheet thinks there are
			fields = fields[:len(fields)-1]
		}
		head := slices.EqualFunc(fields, []string{"topic", "partition", "offset"}, strings.EqualFold) || slices.Equal(fields, []string{"sep="})
		if len(fields) == 0 || len(offsets) == 0 && head {
			continue
		}
		if len(fields) != 3 {
			return nil, fmt.Errorf("line %d has %s", line, client.Plural(len(fields), "field"))
		}
		partition, err := strconv.ParseInt(fields[1], 10, 32)
		if err != nil || partition < 0 {
			return nil, fmt.Errorf("line %d: invalid partition %q", line, fields[1])
		}
		at, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil || at < 0 {
			return nil, fmt.Errorf("line %d: invalid offset %q", line, fields[2])
		}
		offsets.Add(kadm.Offset{Topic: fields[0], Partition: int32(partition), At: at})
	}
	if len(offsets) == 0 {
		return nil, errors.New("no offsets found")
	}
	return offsets, nil
}
