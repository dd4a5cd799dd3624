package corruption

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A kind is a kind of file in a data directory, as docs/development/formats describes it.
type kind struct {
	name   string // the base name of glob by default
	glob   string // below the data directory
	index  int    // of the file among the matches; -1 is the last
	fields []field

	onlyAfter  stop // the file exists only after this kind of stop
	replicated bool // or only with several replicas
	records    bool // it can hold the only copy of a record
	identity   bool // a node may refuse to start without it, and then its disk is replaced
}

// A field locates its bytes in the content of a file. It returns nil if the file lacks the field.
type field struct {
	name string
	in   func(file []byte) []byte
}

const batchLayout = "base-offset:8 length:4 leader-epoch:4 magic:1 crc:4 attributes:2 last-offset-delta:4 base-timestamp:8 " +
	"max-timestamp:8 producer-id:8 producer-epoch:2 base-sequence:4 count:4 records:12"

const frameLayout = "crc:4 length:4 salt:8 position:8 topic-id:16 partition:4 segment:8 file-position:4 end-offset:8 " +
	"data-length:4 name-length:2 name:6 batch-offset:8 batch-length:4 batch-epoch:4 data:60"

var kinds = []kind{
	{glob: "meta.properties", identity: true, fields: properties("version node.id cluster.id directory.id founders crc32c")},
	{glob: "clean-shutdown", onlyAfter: shutdown, fields: properties("version broker.epoch crc32c")},
	{glob: "registration", fields: properties("version broker.epoch begun crc32c")},
	{glob: "reserve", fields: layout("", at(0), "content:1")},
	{glob: ".lock"},
	{glob: "recovery-point", fields: slices.Concat(
		words(`chronik recovery-point `, "version"), words(`boot `, "boot"), words(`crc32c `, "crc"),
		words(`(?m)^order`, "topic partition topic-id start point segment position index-entries time-entries producers "+
			"max-timestamp max-timestamp-offset state aborted"))},
	{glob: "trimmed-starts", fields: slices.Concat(words(`crc32c `, "crc"), words(`(?m)^order`, "topic partition topic-id start"))},
	{glob: "flushed-offsets.tmp", fields: layout("", at(0), "topic-id:16 partition:4 offset:8 crc:4")},
	{glob: "cleaner-offset-checkpoint", fields: offsetFile("price")},
	{glob: "purge-offset-checkpoint", fields: offsetFile("price")},
	{glob: "compaction-reach-checkpoint", fields: offsetFile("price")},
	{glob: "replication-offset-checkpoint", replicated: true, fields: offsetFile("order")},
	{glob: "shared.wal", onlyAfter: powerLoss, records: true, fields: slices.Concat(
		layout("", frameFromEnd(2), frameLayout), layout("last-", frameFromEnd(0), frameLayout))},
	{glob: "shared.wal.checkpoint", onlyAfter: powerLoss, fields: slices.Concat(
		words(`wal `, "version"), words(`salt `, "salt"), words(`size `, "size"), words(`start `, "start"),
		words(`\n`, "topic partition position"), words(`crc32c `, "crc"))},

	{name: "first-segment", glob: "orders-0/*.log", records: true},
	{name: "sealed-segment", glob: "orders-0/*.log", index: 1, records: true, fields: layout("", batch(2), batchLayout)},
	{name: "active-segment", glob: "orders-0/*.log", index: -1, records: true, fields: layout("", batch(0), batchLayout)},
	{name: "compacted-segment", glob: "prices-0/*.log", records: true, fields: layout("", batch(1), batchLayout)},
	{name: "index", glob: "orders-0/*.index", fields: layout("", at(8), "offset:4 position:4")},
	{name: "timeindex", glob: "orders-0/*.timeindex", fields: slices.Concat(
		layout("", at(0), "timestamp:8 offset:4"), layout("last-", at(-12), "timestamp:8 offset:4"))},
	{name: "txnindex", glob: "orders-0/*.txnindex", fields: layout("", at(0), "version:2 producer-id:8 first:8 last:8 last-stable:8")},
	{name: "snapshot", glob: "orders-0/*.snapshot", index: -1, fields: slices.Concat(
		layout("", at(0), "version:2 crc:4 count:4 producer-id:8 epoch:2 sequence:4 offset:8 delta:4 timestamp:8 coordinator-epoch:4 open:8"),
		layout("appendix-", find("CHR1"), "magic:4 last-offset:8 count:1 sequence:4 offset:8 delta:4 timestamp:8"),
		layout("markers-", find("CHR2"), "magic:4 end:8 offset:8"), layout("markers-", at(-4), "unreplicated:4"))},
	{glob: "orders-0/leader-epoch-checkpoint", fields: words(`^`, "version count epoch offset next-epoch next-offset")},
	{glob: "orders-0/partition.metadata", fields: slices.Concat(words(`version: `, "version"), words(`topic_id: `, "topic-id"))},
	{glob: "orders-0/txnindex-checkpoint", onlyAfter: shutdown, fields: slices.Concat(
		words(`checkpoint `, "version"), words(`offset `, "offset segment entries index-crc"), words(`crc32c `, "crc"))},

	{glob: "__raft_metadata-0/committed", fields: words(`^`, "index")},
	{glob: "__raft_metadata-0/location", fields: []field{match("cluster", `:"([^"]+)`), match("address", `"(node\d:\d+)`)}},
	{glob: "__raft_metadata-0/snapshots/*/meta.json", index: -1, identity: true, fields: members(
		"Version ID Index Term Suffrage Address ConfigurationIndex Size CRC MetaCRC")},
	{glob: "__raft_metadata-0/snapshots/*/state.bin", index: -1, identity: true, fields: slices.Concat(
		layout("", at(0), "header:8"), layout("", at(64), "content:8"), layout("", at(-4), "trailer:4"))},
}

// neverRead matches the files whose content does not affect a node.
var neverRead = regexp.MustCompile(`^\.pid$|\.(tmp|deleted|cleaned|cut|corrupt|retired)$|(-delete|-stray|\.tmp)/`)

// A locator returns a position in a file, or -1.
type locator func(file []byte) int

// at counts from the end of the file if position is negative.
func at(position int) locator {
	return func(file []byte) int {
		if position < 0 {
			return len(file) + position
		}
		return position
	}
}

func find(text string) locator {
	return func(file []byte) int { return bytes.Index(file, []byte(text)) }
}

func batch(n int) locator {
	return func(file []byte) (position int) {
		for range n {
			position += 12 + int(binary.BigEndian.Uint32(file[position+8:]))
		}
		return position
	}
}

// frameFromEnd assumes a WAL in its first lap whose last frames take one block each.
func frameFromEnd(n int) locator {
	return func(file []byte) int { return (used(file)/4096 - n) * 4096 }
}

// used returns the length of a file without the zeros at its end.
func used(file []byte) int { return len(bytes.TrimRight(file, "\x00")) }

// layout returns consecutive binary fields from a list of name:size.
func layout(prefix string, start locator, list string) (fields []field) {
	next := 0
	for spec := range strings.FieldsSeq(list) {
		name, digits, _ := strings.Cut(spec, ":")
		size, _ := strconv.Atoi(digits)
		from, to := next, next+size
		fields = append(fields, field{prefix + name, func(file []byte) []byte {
			if base := start(file); base >= 0 && base+to <= len(file) {
				return file[base+from : base+to]
			}
			return nil
		}})
		next = to
	}
	return fields
}

// match returns the field that the only group of a pattern matches.
func match(name, pattern string) field {
	re := regexp.MustCompile(pattern)
	return field{name, func(file []byte) []byte {
		if groups := re.FindSubmatch(file); groups != nil {
			return groups[1]
		}
		return nil
	}}
}

// words returns the consecutive words after a pattern.
func words(after, names string) (fields []field) {
	for i, name := range strings.Fields(names) {
		fields = append(fields, match(name, fmt.Sprintf(`%s(?:\S+\s){%d}(\S+)`, after, i)))
	}
	return fields
}

func keyed(pattern, names string) (fields []field) {
	for name := range strings.FieldsSeq(names) {
		fields = append(fields, match(name, fmt.Sprintf(pattern, name)))
	}
	return fields
}

func properties(names string) []field { return keyed(`(?m)^%s=(.+|\n)`, names) }

func members(names string) []field { return keyed(`"%s":"?([^",]+)`, names) }

func offsetFile(topicPrefix string) []field {
	return slices.Concat(words(`^`, "version count"), words(topicPrefix, "topic partition offset"), words(`@crc32c 0 `, "crc"))
}
