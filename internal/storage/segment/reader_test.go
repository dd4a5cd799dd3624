package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

// kafkaFile returns a file that an Apache Kafka 4.4.0 broker wrote with log.index.interval.bytes=512. Two runs of
// kafka-producer-perf-test sent 40 records each, the second in a transaction and with zstd. dump.txt is the
// output of kafka-dump-log.
func kafkaFile(t testing.TB, name string) []byte {
	t.Helper()
	p, err := os.ReadFile("testdata/kafka-4.4.0/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

const (
	kafkaBase = "00000000000000000000"
	kafkaEnd  = 81 // the records and the commit marker
)

func inMemory(p []byte) Reader { return Reader{File: bytes.NewReader(p), Size: int64(len(p))} }

func TestKafkaSegmentMatchesKafkaDumpLog(t *testing.T) {
	r := inMemory(kafkaFile(t, kafkaBase+".log"))
	s := NewScanner(r.File, 0, r.Size, Checksums)
	defer s.Close()
	var got strings.Builder
	for s.Remaining() > 0 {
		b, err := s.Next()
		if err != nil {
			t.Fatal(err)
		}
		whole, err := s.Whole(&b)
		if err != nil {
			t.Fatal(err)
		}
		records := 0
		for _, err := range whole.Records(1 << 20) {
			records++
			if err != nil {
				t.Fatal(err)
			}
		}
		fmt.Fprintf(&got, "baseOffset: %d lastOffset: %d count: %d position: %d CreateTime: %d size: %d magic: 2 compresscodec: %s crc: %d isvalid: true\n",
			whole.BaseOffset(), b.NextOffset()-1, records, b.Pos, whole.MaxTimestamp(), b.Size, whole.Codec(), whole.CRC())
	}
	offsets, times := DecodeOffsetEntries(kafkaFile(t, kafkaBase+".index")), DecodeTimeEntries(kafkaFile(t, kafkaBase+".timeindex"))
	if err := errors.Join(CheckOffsetEntries(offsets, kafkaEnd, r.Size), CheckTimeEntries(times, kafkaEnd)); err != nil {
		t.Error(err)
	}
	for _, e := range offsets {
		fmt.Fprintf(&got, "offset: %d position: %d\n", e.Rel, e.Pos)
	}
	for _, e := range times {
		fmt.Fprintf(&got, "timestamp: %d offset: %d\n", e.Timestamp, e.Rel)
	}
	ignored := regexp.MustCompile(`(Dumping|Log starting).*\n|baseSequence.*OptionalLong.empty `)
	if want := ignored.ReplaceAll(kafkaFile(t, "dump.txt"), nil); got.String() != string(want) {
		t.Errorf("got:\n%s\nwant:\n%s", &got, want)
	}
}

func TestFindUsesKafkasIndex(t *testing.T) {
	r, index := inMemory(kafkaFile(t, kafkaBase+".log")), kafkaFile(t, kafkaBase+".index")
	for offset := range int64(kafkaEnd) {
		atOrBelow := func(e OffsetEntry) bool { return int64(e.Rel) <= offset }
		block, err := ReadIndexBlock(bytes.NewReader(index), len(index)/OffsetEntrySize, atOrBelow)
		if err != nil {
			t.Fatal(err)
		}
		var hint Hint
		if block != nil {
			hint = LastEntry(block.Entries, atOrBelow)
		}
		s, found, err := r.Find(offset, hint, false)
		if err != nil {
			t.Fatal(err)
		}
		if found.Header.BaseOffset() > offset || found.NextOffset() <= offset || found.WrongHint || found.Walked > 512 {
			t.Errorf("offset %d: found %+v", offset, found)
		}
		s.Close()
	}
}

func TestFindInACorruptSegment(t *testing.T) {
	const second, third = 98, 348 // the positions of offsets 1 and 6
	p := kafkaFile(t, kafkaBase+".log")
	p[second+magicAt] = 9
	wrong := Hint{OffsetEntry: OffsetEntry{Rel: 3, Pos: third}, Indexed: true}
	s, found, err := inMemory(p).Find(6, wrong, false)
	if err != nil || found.Pos != third || !found.WrongHint {
		t.Fatalf("after the corrupt batch: %+v, %v", found, err)
	}
	s.Close()
	if _, found, err := inMemory(p).Find(2, Hint{}, false); !errors.Is(err, record.ErrUnsupportedMagic) || found.Pos != second || found.After != 1 {
		t.Errorf("in the corrupt batch: %+v, %v", found, err)
	}
	if _, _, err := inMemory(p).Find(kafkaEnd, Hint{}, false); !errors.Is(err, ErrMissing) {
		t.Errorf("at the end: %v", err)
	}
	if _, _, err := inMemory(p[:len(p)-1]).Find(kafkaEnd-1, Hint{}, false); !errors.Is(err, ErrTorn) {
		t.Errorf("in a torn batch: %v", err)
	}
}

func TestFindDoesNotTakeACorruptLengthForAGap(t *testing.T) {
	const second, third = 98, 348 // the positions of offsets 1 and 6
	p := kafkaFile(t, kafkaBase+".log")
	binary.BigEndian.PutUint32(p[8:], third-12)
	s, found, err := inMemory(p).Find(2, Hint{}, true)
	if err != nil || found.Pos != second {
		t.Fatalf("got %+v and %v, want the second batch", found, err)
	}
	s.Close()
}

func TestNextUncheckedReturnsEveryByte(t *testing.T) {
	p := kafkaFile(t, kafkaBase+".log")
	p[record.HeaderSize]++ // a checksum mismatch must not end the scan
	for _, buffer := range []int{0, 200, 1 << 20} {
		var s Scanner
		s.Reset(bytes.NewReader(p), int64(len(p)), buffer)
		var got []byte
		b, err := s.NextUnchecked()
		for ; err == nil; b, err = s.NextUnchecked() {
			got = append(got, b...)
		}
		if !errors.Is(err, io.EOF) || !slices.Equal(got, p) {
			t.Errorf("buffer of %d bytes: read %d of %d bytes, %v", buffer, len(got), len(p), err)
		}
	}
}
