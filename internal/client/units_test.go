package client

import (
	"strings"
	"testing"
)

func TestWithoutUnit(t *testing.T) {
	for _, c := range []struct{ name, value, want, err string }{
		{name: "retention.ms", value: "7d", want: "604800000"},
		{name: "retention.ms", value: "1h30m", want: "5400000"},
		{name: "retention.ms", value: "-1", want: "-1"},
		{name: "log.retention.hours", value: "2w", want: "336"},
		{name: "offsets.retention.minutes", value: "90s", err: "whole number of minutes"},
		{name: "retention.ms", value: "7days", err: "units ms, s, m, h, d or w"},
		{name: "retention.ms", value: "99999999w", err: "expected a number"},
		{name: "segment.bytes", value: "1GiB", want: "1073741824"},
		{name: "retention.bytes", value: "1.5 gb", want: "1500000000"},
		{name: "producer_byte_rate", value: "10Mi", want: "10485760"},
		{name: "segment.bytes", value: "1G", err: "units KiB"},
		{name: "segment.bytes", value: "0.1KiB", err: "whole number of bytes"},
		{name: "segment.bytes", value: "1.2.3MB", err: "expected a number"},
		{name: "ssl.keystore.password", value: "7d", want: "7d"},
		{name: "group.max.size", value: "1kB", want: "1kB"},
	} {
		got, err := WithoutUnit(c.name, c.value)
		if got != c.want || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s=%s: got %q and error %v, want %q and %q", c.name, c.value, got, err, c.want, c.err)
		}
	}
}
