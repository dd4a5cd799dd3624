package console

import (
	"errors"
	"net/http"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
)

// shownFindings limits the errors and the notes of one mirror.
const shownFindings = 20

type mirrorPage struct {
	list[mirrors.Topic]
	Mirror mirrors.Mirror
	Errors []string
	Notes  []mirrors.Note
	More   int // errors and notes that are not shown
}

func (r *request) mirrors() (any, error) {
	described, err := health.DescribeMirrors(r.ctx, r.kafka, "")
	if errors.Is(err, client.ErrUnsupported) || errors.Is(err, kerr.UnsupportedVersion) {
		err = nil // such a cluster has no mirrors
	}
	rows := make([]mirrors.Mirror, len(described))
	for i, d := range described {
		rows[i] = mirrors.Of(d)
	}
	return paginate(r, rows), err
}

func (r *request) mirror() (any, error) {
	d, err := mirrors.Describe(r.ctx, r.kafka, r.get("name"))
	if errors.Is(err, kerr.ResourceNotFound) {
		return nil, statusErrorf(http.StatusNotFound, "mirror %q does not exist", r.get("name"))
	} else if err != nil {
		return nil, err
	}
	m := mirrors.Of(d)
	failures := mirrors.Errors(m.Topics)
	page := mirrorPage{Mirror: m, Errors: head(failures, shownFindings), Notes: head(m.Notes, shownFindings)}
	page.More = len(failures) + len(m.Notes) - len(page.Errors) - len(page.Notes)
	page.list = filter(r, m.Topics, func(t mirrors.Topic) string { return t.Name + " " + t.State })
	return page, nil
}
