package logging

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"unicode/utf8"
)

// MaxValue is how many bytes of a value a line has. Names, reasons and ids are the clients' to choose, and may be a megabyte.
const MaxValue = 2048

// shortened returns the record with no value above MaxValue.
func shortened(r slog.Record) slog.Record {
	attrs := make([]slog.Attr, 0, 16)
	r.Attrs(func(a slog.Attr) bool {
		attrs = append(attrs, a)
		return true
	})
	attrs, changed := shortAttrs(attrs)
	if !changed && len(r.Message) <= MaxValue {
		return r
	}
	short := slog.NewRecord(r.Time, r.Level, cut(r.Message), r.PC)
	short.AddAttrs(attrs...)
	return short
}

// shortAttrs returns attrs, or a copy if one of them is too long.
func shortAttrs(attrs []slog.Attr) (short []slog.Attr, changed bool) {
	for i, a := range attrs {
		v, long := shortValue(a.Value)
		if !long {
			continue
		}
		if !changed {
			attrs, changed = slices.Clone(attrs), true
		}
		attrs[i].Value = v
	}
	return attrs, changed
}

// shortValue returns a value that is too long as a string that is not.
func shortValue(v slog.Value) (short slog.Value, changed bool) {
	switch v.Kind() {
	case slog.KindString:
		if s := v.String(); len(s) > MaxValue {
			return slog.StringValue(cut(s)), true
		}
	case slog.KindGroup:
		if attrs, changed := shortAttrs(v.Group()); changed {
			return slog.GroupValue(attrs...), true
		}
	case slog.KindLogValuer:
		return shortValue(v.Resolve())
	case slog.KindAny:
		if s := fmt.Sprintf("%+v", v.Any()); len(s) > MaxValue {
			return slog.StringValue(cut(s)), true
		}
	}
	return v, false
}

// cut returns the begin of what is too long, and says how long it was.
func cut(s string) string {
	if len(s) <= MaxValue {
		return s
	}
	end := MaxValue
	for end > MaxValue-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return strings.Clone(s[:end]) + fmt.Sprintf("... (%d bytes)", len(s))
}
