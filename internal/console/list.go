package console

import (
	"slices"
	"strconv"
	"strings"
)

const pageSize = 50

// list is one page of rows.
type list[T any] struct {
	Rows               []T
	First, Last, Total int // counted from 1
	Previous, Next     int // page numbers, or 0
}

// paginate returns the requested page, or the nearest one.
func paginate[T any](r *request, rows []T) list[T] {
	pages := max(1, (len(rows)+pageSize-1)/pageSize)
	n, _ := strconv.Atoi(r.get("page"))
	n = min(max(n, 1), pages)
	l := list[T]{First: (n-1)*pageSize + 1, Last: min(n*pageSize, len(rows)), Total: len(rows), Previous: n - 1}
	l.Rows = rows[l.First-1 : l.Last]
	if n < pages {
		l.Next = n + 1
	}
	return l
}

// filter returns a page of the rows whose text contains the search term. It modifies rows.
func filter[T any](r *request, rows []T, text func(T) string) list[T] {
	term := strings.ToLower(r.get("q"))
	return paginate(r, slices.DeleteFunc(rows, func(row T) bool { return !strings.Contains(strings.ToLower(text(row)), term) }))
}

// head returns at most n rows.
func head[T any](rows []T, n int) []T { return rows[:min(n, len(rows))] }
