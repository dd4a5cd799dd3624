// Package offline implements the commands that inspect and repair the files of a stopped node.
package offline

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

// dumpLimit is how far a batch is decompressed when its records are shown.
const dumpLimit = 256 << 20

// dump is one run of dump-log. It writes as it reads: a log may be larger than memory.
type dump struct {
	fs      vfs.FS
	out     io.Writer
	format  string
	records bool
	summary bool                     // --verify: one line per file
	decode  func(record.Record) item // nil for a topic that is not internal
	bad     int                      // places that cannot be read
	// patience is how long a file that ends within something may take to grow: then the rest is being written.
	patience time.Duration
	stopped  <-chan struct{} // closed when the command is to end

	allKRaft bool // --cluster-metadata
	kraft    bool // the current file contains Kafka's metadata

	one     func(path string, from int64) error // shows or checks a segment
	checked *verification                       // of --verify
}

// DumpLogCommand makes the command that prints the files of a log.
func DumpLogCommand(g *command.Globals) *cobra.Command {
	var (
		raft, verify bool
		from         uint64
	)
	d := &dump{fs: vfs.OS{}, patience: time.Second}
	cmd := &cobra.Command{
		Use:   "dump-log PATH...",
		Short: "Print and verify the contents of log files",
		Long: "Prints and checks the batches in segment files (*.log) or in a partition directory, or the aborted\n" +
			"transactions in a *.txnindex file. The records of internal topics are decoded; for a single segment\n" +
			"or a renamed directory, add --offsets, --transactions, --share-state or --schema-registry. --raft reads\n" +
			"the metadata log and its snapshots; stop the node first. --verify prints one line per segment instead of the\n" +
			"batches, and also checks offsets and indexes.\n\n" +
			"For shared.wal, it lists the entries of the write-ahead log. After a power loss, segments may lack these\n" +
			"records until the node starts again.\n\n" +
			"It also decodes the segments and snapshots (*.checkpoint) in Apache Kafka's __cluster_metadata-0, and\n" +
			"hides their secrets. For a segment outside that directory, add --cluster-metadata.\n\n" +
			"It reads the objects of tiered storage (*.data, *.page and *.manifest), singly or as a partition's\n" +
			"directory. Download them first, unless the store is a directory.\n\n" +
			"The exit code is 1 if any data is unreadable or corrupt.",
		Example: "  chronik-server dump-log chronik-data/node-1/orders-0 --records\n" +
			"  chronik-server dump-log chronik-data/node-1/__consumer_offsets-7 --offsets\n" +
			"  chronik-server dump-log chronik-data/node-1/orders-0 --verify\n" +
			"  chronik-server dump-log chronik-data/node-1 --raft",
		Args: command.RangeArgs(1, 0, "a file or a directory"),
	}
	flags := cmd.Flags()
	command.FormatVar(flags, &d.format)
	flags.BoolVar(&d.records, "records", false, "also print the records of each batch, or with --raft of each entry and snapshot")
	selected := make([]bool, len(topicDecoders))
	for i, dec := range topicDecoders {
		flags.BoolVar(&selected[i], dec.flag, false, "decode the records of "+dec.topic)
	}
	flags.BoolVar(&d.allKRaft, "cluster-metadata", false, "decode the records of Apache Kafka's "+kraft.TopicName)
	flags.BoolVar(&verify, "verify", false, "verify segments and their indexes, and print one line per segment")
	flags.BoolVar(&raft, "raft", false, "read the metadata log in a data directory or its __raft_metadata-0")
	flags.Uint64Var(&from, "from", 0, "start at offset or Raft index `n`")
	cmd.RunE = func(cmd *cobra.Command, paths []string) error {
		d.out, d.stopped = g.Out, cmd.Context().Done()
		for i, dec := range topicDecoders {
			if !selected[i] {
				continue
			}
			if raft || verify || d.decode != nil {
				return command.Usagef("--%s cannot be combined with --raft, --verify or the decoder of another topic", dec.flag)
			}
			d.decode = dec.decode
		}
		if d.allKRaft && (raft || verify || d.decode != nil) {
			return command.Usagef("--cluster-metadata cannot be combined with --raft, --verify or the decoder of another topic")
		}
		if verify && (raft || d.records || from > 0) {
			return command.Usagef("--verify cannot be combined with --raft, --records or --from")
		}
		if d.summary = verify; verify {
			d.one = func(path string, _ int64) error { return d.verify(path) }
		} else {
			d.one = d.segment
		}
		for _, path := range paths {
			var err error
			if raft {
				err = d.raft(path, from)
			} else {
				err = d.path(path, int64(from))
			}
			if err != nil {
				return err
			}
		}
		if d.bad > 0 {
			return fmt.Errorf("found %s; see the output above", client.Plural(d.bad, "problem"))
		}
		return nil
	}
	return cmd
}

// item is one line of output: a kind, and its fields in order.
type item struct {
	kind   string
	name   string // for --format name
	indent string
	fields []field
}

type field struct {
	name  string
	value any
}

// interrupted returns an error once a person or a script has ended the command.
func (d *dump) interrupted() error {
	select {
	case <-d.stopped:
		return errors.New("interrupted")
	default:
		return nil
	}
}

// show writes an item: kind name=value ... for people, one object for machines.
func (d *dump) show(i item) error {
	switch d.format {
	case "name":
		if i.name == "" {
			return nil
		}
		_, err := fmt.Fprintln(d.out, i.name)
		return err
	case "json", "yaml":
		var b strings.Builder
		fmt.Fprintf(&b, `{"kind":%q`, i.kind)
		for _, f := range i.fields {
			value, err := json.Marshal(f.value)
			if err != nil {
				return err
			}
			fmt.Fprintf(&b, `,%q:%s`, f.name, value)
		}
		b.WriteString("}")
		if d.format == "json" {
			_, err := fmt.Fprintln(d.out, b.String())
			return err
		}
		if _, err := fmt.Fprintln(d.out, "---"); err != nil {
			return err
		}
		return command.WriteYAML(d.out, json.RawMessage(b.String()))
	}
	var b strings.Builder
	b.WriteString(i.indent + i.kind)
	for _, f := range i.fields {
		fmt.Fprintf(&b, " %s=%s", f.name, fieldText(f.value))
	}
	_, err := fmt.Fprintln(d.out, b.String())
	return err
}

// fieldText writes a value so that it stays one word, or stands in quotes.
func fieldText(v any) string {
	var text string
	switch v := v.(type) {
	case *string:
		if v == nil {
			return "null"
		}
		text = *v
	case *float64:
		if v == nil {
			return "null"
		}
		text = strconv.FormatFloat(*v, 'f', -1, 64)
	case []byte:
		text = base64.StdEncoding.EncodeToString(v)
	case []string:
		return listText(v)
	case json.RawMessage:
		if text = string(v); !strings.ContainsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }) {
			return text
		}
	default:
		text = fmt.Sprint(v)
	}
	odd := func(r rune) bool {
		return r == '"' || r == '=' || r == ' ' || !unicode.IsPrint(r) || r == utf8.RuneError
	}
	if text == "" || strings.ContainsFunc(text, odd) {
		return strconv.Quote(text)
	}
	return text
}

// listText writes a list in a line. Some items have text that clients choose.
func listText(list []string) string {
	items := make([]string, len(list))
	for i, item := range list {
		items[i] = text.Printable(item)
	}
	return "[" + strings.Join(items, " ") + "]"
}

// problem shows a place that cannot be read.
func (d *dump) problem(where string, err error) error {
	d.bad++
	return d.show(item{kind: "problem", fields: []field{{"at", where}, {"error", err.Error()}}})
}

// path dumps a file, or every segment, tiered object and KRaft snapshot of a directory.
func (d *dump) path(path string, from int64) error {
	info, err := d.fs.Stat(path)
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", path, err)
	}
	if !info.IsDir && strings.HasSuffix(path, txnIndexSuffix) {
		return d.txnIndex(path, from)
	}
	if !info.IsDir && (info.Name == wal.FileName || info.Name == wal.CheckpointName) {
		return d.wal(filepath.Dir(path), from)
	}
	if kind, ok := tieredKind(path); ok && !info.IsDir {
		return d.tiered(path, kind, from)
	}
	if !info.IsDir {
		return d.one(path, from)
	}
	list, err := d.fs.ReadDir(path)
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", path, err)
	}
	if i := slices.IndexFunc(topicDecoders, func(dec topicDecoder) bool { return strings.HasPrefix(filepath.Base(path), dec.topic+"-") }); i >= 0 {
		selected := d.decode
		d.decode = topicDecoders[i].decode
		defer func() { d.decode = selected }()
	}
	if err := d.pendingInWAL(path); err != nil {
		return err
	}
	var segments []string
	partition, others := false, false
	for _, f := range list {
		partition = partition || f.Name == "partition.metadata"
		if strings.HasSuffix(f.Name, ".log") && !f.IsDir {
			segments = append(segments, filepath.Join(path, f.Name))
		}
		if kind, ok := tieredKind(f.Name); ok && !f.IsDir {
			others = true
			if err := d.tiered(filepath.Join(path, f.Name), kind, from); err != nil {
				return err
			}
		}
		if end, ok := kraft.ParseSnapshotName(f.Name); ok && !f.IsDir {
			others = true
			if from == 0 || end.Offset > from {
				if err := d.one(filepath.Join(path, f.Name), 0); err != nil { // its offsets are not those of the log
					return err
				}
			}
		}
	}
	if len(segments) == 0 && others {
		return nil
	}
	if len(segments) == 0 && partition {
		return d.show(item{kind: "empty", fields: []field{{"dir", path}}}) // nothing was ever written to it
	}
	if len(segments) == 0 {
		return fmt.Errorf("no segment (*.log) in %s; specify a partition directory, such as chronik-data/node-1/orders-0, or use --raft for the metadata log", path)
	}
	for i, s := range segments {
		if next := i + 1; next < len(segments) && baseOffset(segments[next]) <= from {
			continue // it ends before the offset that is asked for
		}
		if err := d.one(s, from); err != nil {
			return err
		}
	}
	return nil
}

// baseOffset is the offset in a segment's name, -1 if there is none.
func baseOffset(path string) int64 {
	n, err := strconv.ParseInt(strings.TrimSuffix(filepath.Base(path), ".log"), 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// segment dumps the batches of one file.
func (d *dump) segment(path string, from int64) error {
	r, err := d.openSegment(path)
	if err != nil {
		return err
	}
	defer r.f.Close()
	kind, bad := "segment", d.bad
	snapshot := strings.HasSuffix(path, kraftSnapshotSuffix)
	if snapshot {
		kind = "snapshot"
	}
	inTopic := inTopicLog(d.fs, path)
	d.kraft = d.allKRaft || snapshot || inKRaftLog(path)
	if err := d.show(item{kind: kind, fields: []field{{"file", path}, {"bytes", r.size}}}); err != nil {
		return err
	}
	for {
		if err := d.interrupted(); err != nil {
			return err
		}
		b, at, err := r.next()
		if errors.Is(err, io.EOF) {
			if snapshot && d.bad == bad {
				return d.checkSnapshot(path, r)
			}
			return nil
		}
		if err != nil {
			return d.problem(fmt.Sprintf("%s:%d", path, at), err)
		}
		d.kraft = d.kraft || isKRaftControl(b) || !inTopic && isKRaftData(b)
		if b.LastOffset() < from {
			continue
		}
		if err := d.batch(path, at, b); err != nil {
			return err
		}
	}
}

// liveSegment is a segment file that a node may be writing or may have preallocated.
type liveSegment struct {
	f        vfs.File
	size     int64
	patience time.Duration
	batches  segment.Scanner
}

// openSegment opens a segment file. The caller closes f.
func (d *dump) openSegment(path string) (*liveSegment, error) {
	f, err := d.fs.Open(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	}
	r := &liveSegment{f: f, patience: d.patience}
	if r.size, err = f.Size(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	r.batches.Reset(f, r.size, 64<<10)
	return r, nil
}

// next returns the next batch, unchecked, and its position. It returns io.EOF at the end, and if only the zeros of
// preallocated space follow.
func (r *liveSegment) next() (record.Batch, int64, error) {
	at := r.batches.Pos
	b, err := r.batches.NextUnchecked()
	if !segment.IsCorrupt(err) {
		return b, at, err
	}
	switch zeros, readErr := r.zeros(at); {
	case readErr != nil:
		err = readErr
	case zeros:
		err = io.EOF
	case errors.Is(err, segment.ErrTorn):
		err = r.torn(at)
	}
	return nil, at, err
}

// torn handles a batch that is cut off by the end of the file. If the file is growing that is no damage.
func (r *liveSegment) torn(at int64) error {
	if grows(r.f, r.size, r.patience) {
		return io.EOF
	}
	return fmt.Errorf("the file ends %s into a batch; the next start truncates this partial write", client.Plural(r.size-at, "byte"))
}

// grows waits for a file to become larger than it was; false if it does not within patience.
func grows(f vfs.File, size int64, patience time.Duration) bool {
	const pause = 10 * time.Millisecond
	for ; ; patience -= pause {
		if n, err := f.Size(); err != nil || n > size {
			return err == nil
		}
		if patience <= 0 {
			return false
		}
		time.Sleep(pause)
	}
}

func (r *liveSegment) zeros(at int64) (bool, error) {
	p := make([]byte, 64<<10)
	for at < r.size {
		n, err := r.f.ReadAt(p[:min(int64(len(p)), r.size-at)], at)
		if err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		for _, b := range p[:n] {
			if b != 0 {
				return false, nil
			}
		}
		if n == 0 {
			break
		}
		at += int64(n)
	}
	return true, nil
}

// batch shows one batch, and its records if they are asked for.
func (d *dump) batch(path string, at int64, b record.Batch) error {
	err := b.Check()
	fields := []field{
		{"base", b.BaseOffset()},
		{"last", b.LastOffset()},
		{"records", b.Count()},
		{"at", at},
		{"bytes", len(b)},
		{"epoch", b.LeaderEpoch()},
		{"codec", b.Codec().String()},
		{"crc", fmt.Sprintf("%08x", b.CRC())},
		{"timestamp", timeText(b.MaxTimestamp())},
		{"timestampType", b.TimestampType().String()},
	}
	if b.HasProducerID() {
		fields = append(fields, field{"producerId", b.ProducerID()}, field{"producerEpoch", b.ProducerEpoch()}, field{"sequence", b.BaseSequence()})
	}
	if b.IsTransactional() {
		fields = append(fields, field{"transactional", true})
	}
	if b.IsControl() {
		fields = append(fields, field{"control", true})
		if err == nil && !d.kraft {
			fields, err = appendMarker(fields, b)
		}
	}
	if e := d.show(item{kind: "batch", name: strconv.FormatInt(b.BaseOffset(), 10), indent: "  ", fields: fields}); e != nil {
		return e
	}
	if err == nil {
		err = b.Walk(dumpLimit, nil) // a batch is only whole if its records are
	}
	if err != nil {
		return d.problem(fmt.Sprintf("%s:%d", path, at), err)
	}
	if !d.records && d.decode == nil && !d.kraft {
		return nil
	}
	for r, err := range b.Records(dumpLimit) {
		if err != nil {
			return d.problem(fmt.Sprintf("%s:%d", path, at), err)
		}
		if err := d.record(b, r); err != nil {
			return err
		}
	}
	return nil
}
