package subjects

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

const (
	codeNoSubjectMode = 40409
	// probeSubject is never written, so it has no mode.
	probeSubject = "__chronik_probe"
)

// ErrQueryDropped means that a registry does not receive the parameters that select soft-deleted versions, or protect them.
var ErrQueryDropped = errors.New("does not receive query parameters, probably because a gateway drops them")

// CheckQueries returns an error with ErrQueryDropped if a request for a default returns none. Any other rejection proves nothing.
func (c *Client) CheckQueries(ctx context.Context) error {
	err := c.doOptional(ctx, http.MethodGet, subjectPath("/mode", probeSubject), nil, nil, "defaultToGlobal", "true")
	rejection, isRejection := errors.AsType[*Error](err)
	switch {
	case isRejection && rejection.Code == codeNoSubjectMode:
		return fmt.Errorf("the registry at %s %w; use the URL of a node", c.Host(), ErrQueryDropped)
	case isRejection && !IsTemporary(err):
		return nil
	}
	return err
}

// CheckForeign returns an error if a registry that lacks the paths below /chronik is Chronik's. Only Chronik has an empty commit ID.
func (c *Client) CheckForeign(ctx context.Context) error {
	var response struct {
		Version  string
		CommitID *string
	}
	err := c.doOptional(ctx, http.MethodGet, "/v1/metadata/version", nil, &response)
	if IsTemporary(err) {
		return err
	}
	if err == nil && response.CommitID != nil && *response.CommitID == "" {
		return fmt.Errorf("the registry at %s is Chronik %s, but its paths below /chronik are missing, probably because a gateway "+
			"rejects them; use the URL of a node", c.Host(), response.Version)
	}
	return nil
}
