// Package view renders the console's HTML and serves its static files. No function returns template.HTML, so
// html/template escapes everything that comes from a cluster or a user.
package view

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"html/template"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/serde"
)

//go:embed templates static
var files embed.FS

// View renders templates. It is safe for concurrent use.
type View struct {
	base      string
	templates *template.Template
}

// New parses the templates for a console below a base path.
func New(base string) (*View, error) {
	v := &View{base: base}
	version, err := staticVersion()
	if err != nil {
		return nil, err
	}
	v.templates, err = template.New("").Funcs(template.FuncMap{
		"url": v.URL,
		"topicURL": func(topic, rest string, query ...any) string {
			return v.URL("/topics/"+url.PathEscape(topic)+rest, query...)
		},
		"static": func(name string) string { return v.URL("/static/"+name, "v", version) },
		"list":   func(items ...any) []any { return items },
		"count":  numeric(count), "short": numeric(short), "bytes": numeric(size), "seconds": numeric(Seconds),
		"plural": plural, "trend": trend, "unit": unit, "ids": client.IDs, "word": word, "tone": tone, "sentence": sentence,
		"sub":   func(a, b int64) int64 { return a - b },
		"chart": newChart, "sparkline": sparkline, "line": line, "document": newDocument, "detect": serde.Detect, "isLong": isLong,
	}).ParseFS(files, "templates/*.html")
	return v, err
}

// staticVersion returns a digest of the static files, which lets browsers cache them indefinitely.
func staticVersion() (string, error) {
	digest := sha256.New()
	names, err := fs.Glob(files, "static/*")
	for _, name := range names {
		content, readErr := files.ReadFile(name)
		digest.Write(content)
		err = cmp.Or(err, readErr)
	}
	return hex.EncodeToString(digest.Sum(nil)[:6]), err
}

// URL returns the address of a path. query holds names and values in turns.
func (v *View) URL(path string, query ...any) string {
	return v.base + path + strings.TrimSuffix(Page{}.With(query...), "?")
}

// Render executes a template.
func (v *View) Render(name string, data any) ([]byte, error) {
	var html bytes.Buffer
	err := v.templates.ExecuteTemplate(&html, name, data)
	return html.Bytes(), err
}

// ServeHTTP serves the static file in the path value "name".
func (v *View) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	http.ServeFileFS(w, r, files, "static/"+path.Base(r.PathValue("name")))
}

// Page is the argument of a page's template.
type Page struct {
	Section     string // in the navigation
	Topic       string
	Query       url.Values
	User        string
	Version     string
	ReadOnly    bool
	CanSignOut  bool
	HasRegistry bool
	Data        any
}

// With returns the page's query with some parameters replaced. An empty value removes a parameter.
func (p Page) With(namesAndValues ...any) string {
	query := url.Values{}
	maps.Copy(query, p.Query)
	for pair := range slices.Chunk(namesAndValues, 2) {
		if name, value := fmt.Sprint(pair[0]), fmt.Sprint(pair[1]); value == "" {
			query.Del(name)
		} else {
			query.Set(name, value)
		}
	}
	return "?" + query.Encode()
}

// Decoders returns the parameters that select decoders, with further names and values, as a query.
func (p Page) Decoders(namesAndValues ...any) string {
	for _, name := range []string{"key-as", "value-as", "headers-as"} {
		namesAndValues = append(namesAndValues, name, p.Query.Get(name))
	}
	return Page{}.With(namesAndValues...)
}

// Column is the heading of a sortable column.
type Column struct {
	Label, Link string
	Numeric     bool   // it sorts in descending order first
	Order       string // for aria-sort
}

// Column returns the heading of a column, whose lowercase label is its value of the parameter "sort".
func (p Page) Column(label string, numeric bool) Column {
	next := strings.ToLower(label)
	c := Column{Label: label, Numeric: numeric, Order: "none"}
	if current, reversed := strings.CutPrefix(cmp.Or(p.Query.Get("sort"), "name"), "-"); current == next {
		if c.Order = "ascending"; numeric != reversed {
			c.Order = "descending"
		}
		if !reversed {
			next = "-" + next
		}
	}
	c.Link = p.With("sort", next, "page", "")
	return c
}

// Option is an option of a select element.
type Option struct {
	Value, Label string
	Selected     bool
}

// Options returns the options of a parameter from values and labels in turns.
func (p Page) Options(parameter string, valuesAndLabels ...string) (options []Option) {
	for pair := range slices.Chunk(valuesAndLabels, 2) {
		options = append(options, Option{pair[0], pair[1], pair[0] == p.Query.Get(parameter)})
	}
	return options
}
