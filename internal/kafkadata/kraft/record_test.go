package kraft

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

func wantError(t *testing.T, what string, want, got error) {
	t.Helper()
	for _, kind := range []error{ErrUnknownType, ErrUnknownVersion, ErrMalformed, ErrInconsistent, ErrIncomplete} {
		if errors.Is(got, kind) != errors.Is(want, kind) || (got == nil) != (want == nil) {
			t.Errorf("%s: got error %v, want %v", what, got, want)
			return
		}
	}
}

func TestDecodeErrors(t *testing.T) {
	for name, c := range map[string]struct {
		key, value string
		want       error
	}{
		"unknown tag":        {"", "\x01\x14\x00\x01\x09\x02ab", nil},
		"type":               {"", "\x01\x1e\x00\x00", ErrUnknownType},
		"transaction marker": {"\x00\x00\x00\x01", "\x00\x00\x00", ErrUnknownType},
		"version":            {"", "\x01\x14\x01\x00", ErrUnknownVersion},
		"version 65536":      {"", "\x01\x14\x80\x80\x04\x00", ErrUnknownVersion},
		"frame version":      {"", "\x00\x14\x00\x00", ErrUnknownVersion},
		"control version":    {"\x00\x00\x00\x04", "\x00\x01\x00", ErrUnknownVersion},
		"short key":          {"\x00", "\x00\x00\x00", ErrMalformed},
		"surplus byte":       {"", "\x01\x14\x00\x00\x00", ErrMalformed},
		"null string":        {"", "\x01\x1c\x00\x00\x00", ErrMalformed},
		"huge list":          {"", "\x01\x0e\x00\xff\xff\xff\xff\x07", ErrMalformed},
		"tag of version 1":   {"", "\x01\x11\x00" + strings.Repeat("\x00", 12) + "\x01\x01\x01\x01", ErrMalformed},
	} {
		_, err := Decode(c.key != "", []byte(c.key), []byte(c.value))
		wantError(t, name, c.want, err)
	}
	for _, s := range samples(t, "4.4.0") {
		for size := range s.Bytes {
			_, err := Decode(s.Key != nil, s.Key, s.Bytes[:size])
			wantError(t, "truncated "+s.Type, ErrMalformed, err)
		}
	}
}

func TestEncodeErrors(t *testing.T) {
	for name, c := range map[string]struct {
		record Record
		want   error
	}{
		"no data":     {Record{}, ErrUnknownType},
		"version":     {Record{1, Topic{}}, ErrUnknownVersion},
		"lost field":  {Record{1, Partition{LastKnownELR: []int32{1}}}, ErrMalformed},
		"long string": {Record{0, Topic{Name: strings.Repeat("a", maxString+1)}}, ErrMalformed},
	} {
		_, _, err := c.record.Encode()
		wantError(t, name, c.want, err)
	}
}

// FuzzDecode checks that every decoded record can be printed, encoded and applied.
func FuzzDecode(f *testing.F) {
	for _, s := range samples(f, "4.4.0") {
		f.Add(s.Key, s.Bytes)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		r, err := Decode(len(key) > 0, key, value)
		if err != nil {
			return
		}
		want, err := json.Marshal(r.Fields())
		check(t, err)
		key, value, err = r.Encode()
		check(t, err)
		got, err := json.Marshal(roundTrip(t, key, value).Fields())
		check(t, err)
		equal(t, "fields", string(want), string(got))
		if err := NewImage().Apply(r); !errors.Is(err, ErrInconsistent) {
			check(t, err)
		}
	})
}
