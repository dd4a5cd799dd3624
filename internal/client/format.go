package client

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// IDs writes node ids as people list them: 1,2,3.
func IDs(list []int32) string {
	ids := make([]string, len(list))
	for i, id := range list {
		ids[i] = fmt.Sprint(id)
	}
	return strings.Join(ids, ",")
}

// Plural is a count with its noun: 1 record, 2 records.
func Plural[N int | int32 | int64](n N, noun string) string {
	if n == 1 {
		return fmt.Sprintf("%d %s", n, noun)
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// TextOrBytes is the form of bytes in JSON: a text if they are UTF-8, else the bytes under another name.
func TextOrBytes(b []byte) (*string, []byte) {
	if b == nil {
		return nil, nil
	}
	if !utf8.Valid(b) {
		return nil, b
	}
	s := string(b)
	return &s, nil
}

// NonNil makes an empty list of none, so that JSON shows [] and not null.
func NonNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// Some names a few of many.
func Some(names []string) string {
	shown := names[:min(len(names), 5)]
	text := strings.Join(shown, ", ")
	if n := len(names) - len(shown); n > 0 {
		text += fmt.Sprintf(" and %d more", n)
	}
	return text
}

// Without returns list without the members of others.
func Without(list, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(id int32) bool { return slices.Contains(others, id) })
}
