package monitor

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// Index is an immutable list of named rows that sorts itself once for each order that is requested.
type Index[T any] struct {
	byName map[string]*T
	orders map[string]func() []entry[T]
}

type entry[T any] struct {
	lowerName string
	row       *T
}

// newIndex indexes rows by "name" and by each of the columns.
func newIndex[T any](byName map[string]*T, columns map[string]func(a, b *T) int) Index[T] {
	entries := make([]entry[T], 0, len(byName))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		entries = append(entries, entry[T]{strings.ToLower(name), byName[name]})
	}
	x := Index[T]{byName, map[string]func() []entry[T]{"name": func() []entry[T] { return entries }}}
	for column, compare := range columns {
		x.orders[column] = sync.OnceValue(func() []entry[T] {
			return slices.SortedStableFunc(slices.Values(entries), func(a, b entry[T]) int { return compare(a.row, b.row) })
		})
	}
	return x
}

// Find returns the row with a name, or an empty row.
func (x Index[T]) Find(name string) *T {
	if row := x.byName[name]; row != nil {
		return row
	}
	return new(T)
}

// Len returns the number of rows.
func (x Index[T]) Len() int { return len(x.byName) }

// Select returns the rows whose name contains search, ignoring case. order is a column, after a minus sign to reverse
// its natural order; the default is the name.
func (x Index[T]) Select(search, order string) []*T {
	column, reversed := strings.CutPrefix(order, "-")
	if x.orders[column] == nil {
		column = "name"
	}
	search = strings.ToLower(strings.TrimSpace(search))
	rows := make([]*T, 0, x.Len())
	for _, e := range x.orders[column]() {
		if strings.Contains(e.lowerName, search) {
			rows = append(rows, e.row)
		}
	}
	if reversed {
		slices.Reverse(rows)
	}
	return rows
}
