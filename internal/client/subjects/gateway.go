package subjects

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

const (
	codeNoSubject     = 40401
	codeNoSubjectMode = 40409
	// probeSubject is never written, so it has no mode.
	probeSubject = "__chronik_probe"
	// invalidLimit is how Chronik rejects the request of sendInvalidLimit, which needs no permission.
	invalidLimit = "The parameter limit must be a 32-bit integer."
)

// ErrQueryDropped means that a registry does not receive the parameters that select soft-deleted versions, or protect them.
var ErrQueryDropped = errors.New("does not receive query parameters, probably because a gateway drops them")

// CheckQueries returns an error with ErrQueryDropped if a registry ignores a query parameter that it is known to have.
func (c *Client) CheckQueries(ctx context.Context) error {
	rejection, err := c.sendInvalidLimit(ctx)
	if rejection != nil || err != nil {
		return err
	}
	err = c.doOptional(ctx, http.MethodGet, "/chronik/configured-subjects", nil, new([]string))
	if err != nil { // older releases of other products have no limit
		rejection, err = c.probe(ctx, subjectPath("/mode", probeSubject), "defaultToGlobal", "true")
		if rejection == nil || rejection.Code != codeNoSubjectMode {
			return err
		}
	}
	return fmt.Errorf("the registry at %s %w; use the URL of a node", c.Host(), ErrQueryDropped)
}

// CheckForeign returns an error if a registry that lacks the paths below /chronik is Chronik's.
func (c *Client) CheckForeign(ctx context.Context) error {
	rejection, err := c.sendInvalidLimit(ctx)
	if rejection != nil && rejection.Message == invalidLimit {
		return fmt.Errorf("the registry at %s is Chronik's, but its paths below /chronik are missing, probably because a gateway "+
			"rejects them; use the URL of a node", c.Host())
	}
	return err
}

// ListsSchemas reports whether a registry has the path /schemas, which alone reveals Confluent's aliases.
func (c *Client) ListsSchemas(ctx context.Context) (bool, error) {
	rejection, err := c.probe(ctx, "/schemas", "subjectPrefix", probeSubject, "limit", "1")
	return rejection == nil || !isUnsupported(rejection), err
}

// RejectsUnknownSubjects reports whether a registry returns no inherited settings for a name without versions, as Karapace does.
func (c *Client) RejectsUnknownSubjects(ctx context.Context) (bool, error) {
	rejection, err := c.probe(ctx, subjectPath("/config", probeSubject), "defaultToGlobal", "true")
	return rejection != nil && rejection.Code == codeNoSubject, err
}

func (c *Client) sendInvalidLimit(ctx context.Context) (*Error, error) {
	return c.probe(ctx, "/subjects", "limit", "none")
}

// probe returns the final rejection of a GET request, or nil if it succeeds.
func (c *Client) probe(ctx context.Context, path string, query ...string) (*Error, error) {
	err := c.doOptional(ctx, http.MethodGet, path, nil, nil, query...)
	if rejection, ok := errors.AsType[*Error](err); ok && !IsTemporary(err) {
		return rejection, nil
	}
	return nil, err
}
