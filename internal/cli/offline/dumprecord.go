package offline

import (
	"strconv"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/record"
)

func (d *dump) record(b record.Batch, r record.Record) error {
	fields := []field{{"offset", b.BaseOffset() + int64(r.OffsetDelta)}, {"timestamp", timeText(b.Timestamp(r))}}
	if d.kraft {
		return d.kraftRecord(fields, b.IsControl(), r)
	}
	if d.decode != nil && !b.IsControl() {
		i := d.decode(r)
		i.fields = append(fields, i.fields...)
		i.indent = "    "
		return d.show(i)
	}
	fields = append(fields, bytesFields("key", r.Key)...)
	fields = append(fields, bytesFields("value", r.Value)...)
	var headers []string
	for h := range r.Headers.All() {
		headers = append(headers, strconv.Quote(h.Key)+":"+strconv.Quote(string(h.Value)))
	}
	if len(headers) > 0 {
		fields = append(fields, field{"headers", headers})
	}
	return d.show(item{kind: "record", indent: "    ", fields: fields})
}

// bytesFields shows bytes as text where they are UTF-8, else as base64 under another name.
func bytesFields(name string, p []byte) []field {
	text, raw := client.TextOrBytes(p)
	if raw != nil {
		return []field{{name + "Base64", raw}}
	}
	return []field{{name, text}}
}

// offsetsRecord shows the decoded content of a record of __consumer_offsets.
func offsetsRecord(r record.Record) item {
	key, err := group.ParseKey(r.Key)
	switch {
	case err != nil:
		return undecodedKey(r.Key, err)
	case key.Kind == group.KeyOffset:
		return committedRecord(key, r.Value)
	case key.Kind == group.KeyGroup:
		return groupRecord(key, r.Value)
	case groupFormats[key.Version].decode != nil:
		return modernGroupRecord(key, r.Value)
	default:
		return item{kind: "other", fields: append([]field{{"keyVersion", key.Version}}, bytesFields("key", r.Key)...)}
	}
}

func committedRecord(key group.Key, value []byte) item {
	fields := []field{{"group", key.Group}, {"topic", key.Topic}, {"partition", key.Partition}}
	if value == nil {
		return item{kind: "offset-deleted", fields: fields}
	}
	c, err := group.ParseOffset(value)
	if err != nil {
		return item{kind: "unreadable", fields: append(fields, field{"error", err.Error()})}
	}
	return item{kind: "offset", fields: append(fields,
		field{"committed", c.Offset}, field{"leaderEpoch", c.LeaderEpoch}, field{"metadata", c.Metadata}, field{"committedAt", timeText(c.CommitMillis)})}
}

func groupRecord(key group.Key, value []byte) item {
	fields := []field{{"group", key.Group}}
	if value == nil {
		return item{kind: "group-deleted", fields: fields}
	}
	m, err := group.ParseMetadata(value)
	if err != nil {
		return item{kind: "unreadable", fields: append(fields, field{"error", err.Error()})}
	}
	var members []string
	for _, member := range m.Members {
		members = append(members, member.ID)
	}
	return item{kind: "group", fields: append(fields,
		field{"generation", m.Generation}, field{"protocolType", m.ProtocolType}, field{"protocol", m.Protocol},
		field{"leader", m.Leader}, field{"members", client.NonNil(members)})}
}

// timeText is a timestamp in UTC, "none" where there is none.
func timeText(ms int64) string {
	if ms < 0 {
		return "none"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
}
