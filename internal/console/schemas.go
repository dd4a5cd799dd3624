package console

import (
	"cmp"
	"math"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/client/subjects"
)

const (
	maxShownVersions = 100
	maxShownLines    = 5000
)

var errNoRegistry = &statusError{http.StatusNotFound, "this console has no schema registry; start it with --schema-registry"}

// registry returns the session's client of the schema registry.
func (r *request) registry() (*subjects.Client, error) {
	if r.schemas.Registry == nil {
		return nil, errNoRegistry
	}
	return r.schemas.Registry.Client(), nil
}

func (r *request) subjects() (any, error) {
	registry, err := r.registry()
	if err != nil {
		return nil, err
	}
	names, err := registry.Subjects(r.ctx, false)
	if err != nil {
		return nil, err
	}
	page := filter(r, names, func(name string) string { return name })
	rows, err := registry.Newest(r.ctx, page.Rows)
	return list[subjects.Entry]{rows, page.First, page.Last, page.Total, page.Previous, page.Next}, err
}

type subjectPage struct {
	subjects.Version
	Name          string // as requested, which may be an alias
	Versions      []int  // the newest first
	Compatibility any
	Mode          string
	Base          int // the version that Difference starts from, or 0
	Difference    []subjects.Line
	Clipped       bool
}

// subject shows the version in the parameter "version", and its difference from "base". The defaults are the latest
// version and its predecessor.
func (r *request) subject() (any, error) {
	name := r.form.Get("id")
	registry, errRegistry := r.registry()
	number, errNumber := r.number("version", 1, math.MaxInt32)
	base, errBase := r.number("base", 1, math.MaxInt32)
	if err := cmp.Or(errRegistry, errNumber, errBase); err != nil {
		return nil, err
	}
	if name == "" {
		return nil, errNoPage
	}
	shown, err := registry.Version(r.ctx, name, int(number), number != subjects.Latest)
	if err != nil {
		return nil, err
	}
	// A reference may lead to a subject that has only soft-deleted versions.
	numbers, errNumbers := registry.Versions(r.ctx, name, false)
	config, errConfig := registry.Config(r.ctx, shown.Subject, true)
	mode, errMode := registry.Mode(r.ctx, shown.Subject, true)
	for _, err := range []error{errNumbers, errConfig, errMode} {
		if err != nil && !subjects.IsNotFound(err) && subjects.Status(err) != http.StatusForbidden {
			return nil, err
		}
	}
	page := subjectPage{Version: shown, Name: name, Compatibility: config["compatibility"], Mode: mode, Base: max(int(base), 0)}
	if at, _ := slices.BinarySearch(numbers, shown.Number); page.Base == 0 && at > 0 {
		page.Base = numbers[at-1]
	}
	slices.Reverse(numbers)
	page.Versions = slices.DeleteFunc(append(head(numbers, maxShownVersions), shown.Number, page.Base), func(n int) bool { return n == 0 })
	slices.SortFunc(page.Versions, func(a, b int) int { return b - a })
	if page.Versions = slices.Compact(page.Versions); page.Base == 0 {
		return page, nil
	}
	older, err := registry.Version(r.ctx, name, page.Base, true)
	lines := subjects.Difference(older.Schema, shown.Schema)
	page.Difference, page.Clipped = head(lines, maxShownLines), len(lines) > maxShownLines
	return page, err
}

// encode applies the schemas that the form has selected to the JSON in a record.
func (r *request) encode(record *kgo.Record) error {
	key, errKey := r.selectedSchema("key")
	value, errValue := r.selectedSchema("value")
	if err := cmp.Or(errKey, errValue); err != nil || key.Subject == "" && value.Subject == "" {
		return err
	}
	registry, err := r.registry()
	if err != nil {
		return err
	}
	encoder, err := serde.NewEncoder(r.ctx, registry, key, value)
	if err != nil {
		return err
	}
	return encoder.Encode(record)
}

func (r *request) selectedSchema(part string) (serde.Selection, error) {
	if r.get(part+"-encoding") != "schema" {
		return serde.Selection{}, nil
	}
	version, err := r.number(part+"-version", 1, math.MaxInt32)
	if r.get(part+"-subject") == "" {
		err = client.Invalidf("enter the subject of the %s", part)
	}
	return serde.Selection{Subject: r.get(part + "-subject"), Version: int(version), Message: r.get(part + "-message")}, err
}

// explainRegistry returns nil unless a schema registry has rejected a request.
func explainRegistry(err error) *statusError {
	switch status := subjects.Status(err); {
	case status == 0:
		return nil
	case subjects.IsNotFound(err):
		return &statusError{http.StatusNotFound, err.Error()}
	case status == http.StatusUnauthorized:
		return statusErrorf(http.StatusForbidden, "the schema registry rejects the console's credentials: %v", err)
	case status == http.StatusForbidden:
		return statusErrorf(status, "%v; ask an administrator for an ACL that allows this", err)
	}
	return statusErrorf(http.StatusServiceUnavailable, "the schema registry failed: %v", err)
}
