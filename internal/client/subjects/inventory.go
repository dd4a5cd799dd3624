package subjects

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Names returns in order all subjects, the soft-deleted ones, and the names that have only settings. Chronik lists all
// of those. Confluent's API reveals only the aliases among them.
func (c *Client) Names(ctx context.Context) ([]string, error) {
	names, errNames := c.Subjects(ctx, true)
	var configured []string
	err := c.doOptional(ctx, http.MethodGet, "/chronik/configured-subjects", nil, &configured)
	if isUnsupported(err) {
		if err := c.CheckForeign(ctx); err != nil {
			return nil, err
		}
		configured, err = c.aliases(ctx)
	}
	names = append(names, configured...)
	slices.Sort(names)
	return slices.Compact(names), cmp.Or(errNames, err)
}

func (c *Client) aliases(ctx context.Context) (names []string, _ error) {
	type target struct {
		Subject string
		Aliases []string
	}
	targets, err := list(ctx, c, "/schemas", func(t target) string { return t.Subject },
		"aliases", "true", "latestOnly", "true", "deleted", "true", "limit", "100")
	if isUnsupported(err) {
		return nil, nil
	}
	for _, t := range targets {
		names = append(names, t.Aliases...)
	}
	return names, err
}

// HiddenVersions returns the versions that a subject had before it became an alias, including the soft-deleted ones.
func (c *Client) HiddenVersions(ctx context.Context, subject string) ([]Entry, error) {
	key := func(e Entry) Reference { return Reference{Subject: e.Subject, Version: e.Number} }
	all, errAll := list(ctx, c, "/schemas", key, "subjectPrefix", subject, "deleted", "true")
	if isUnsupported(errAll) {
		return nil, nil
	}
	live, errLive := list(ctx, c, "/schemas", key, "subjectPrefix", subject) // Confluent's list does not mark deleted versions
	all = slices.DeleteFunc(all, func(e Entry) bool { return e.Subject != subject })
	for i, v := range all {
		all[i].Type = cmp.Or(v.Type, "AVRO")
		all[i].Deleted = !slices.ContainsFunc(live, func(e Entry) bool { return e.Subject == subject && e.Number == v.Number })
	}
	return all, cmp.Or(errAll, errLive)
}

// allAssociations has a wildcard for the namespace and for the name.
const allAssociations = "/associations/resources/-/-"

// Associations returns the associations of topics with subjects. Only Confluent's registry has any.
func (c *Client) Associations(ctx context.Context) ([]schema.Association, error) {
	all, err := list(ctx, c, allAssociations, itself[schema.Association])
	if isUnsupported(err) {
		return nil, nil
	}
	return all, err
}

// MaxID returns the highest ID that the registry has assigned, or 0 if it does not report that. The API attaches it to
// the response for an existing ID.
func (c *Client) MaxID(ctx context.Context, existing int) (int, error) {
	var response struct{ MaxID int }
	err := c.do(ctx, http.MethodGet, "/schemas/ids/"+strconv.Itoa(existing), nil, withMember(&response, versionMembers...), "fetchMaxId", "true")
	return response.MaxID, err
}

// IDFloor returns the ID above which the registry assigns its next one, or 0. Only Chronik after release 0.4.0 reports it.
func (c *Client) IDFloor(ctx context.Context) (floor int, unsupported bool, _ error) {
	var response struct{ IDFloor int }
	err := c.doOptional(ctx, http.MethodGet, "/chronik/id-floor", nil, withMember(&response, "idFloor"))
	if isUnsupported(err) {
		return 0, true, nil
	}
	return response.IDFloor, false, err
}

// NeverCopied reports whether the registry is known to have received no copy. Only Chronik knows that.
func (c *Client) NeverCopied(ctx context.Context) (bool, error) {
	var response struct{ NeverCopied bool }
	err := c.doOptional(ctx, http.MethodGet, "/chronik/origin", nil, withMember(&response, "neverCopied"))
	if isUnsupported(err) {
		return false, nil
	}
	return response.NeverCopied, err
}

// ClusterID returns the ID of the Kafka cluster in which the registry stores its schemas.
func (c *Client) ClusterID(ctx context.Context) (string, error) {
	var response struct {
		Scope struct{ Clusters map[string]string }
	}
	err := c.do(ctx, http.MethodGet, "/v1/metadata/id", nil, withMember(&response, "scope"))
	return response.Scope.Clusters["kafka-cluster"], err
}

// RetiredIDs returns the permanently deleted IDs with their GUIDs. Only Chronik reports them.
func (c *Client) RetiredIDs(ctx context.Context) (map[int]string, error) {
	const path = "/chronik/retired-ids"
	var retired []Version
	err := c.doOptional(ctx, http.MethodGet, path, nil, &retired)
	if rejection, ok := errors.AsType[*Error](err); ok && rejection.Code == codeTooLarge {
		retired, err = list(ctx, c, path, func(v Version) int { return v.ID }, "limit", "50000")
	}
	if isUnsupported(err) {
		return nil, nil
	}
	guids := map[int]string{}
	for _, v := range retired {
		guids[v.ID] = v.GUID
	}
	return guids, err
}

// RetiredRecords returns the argument of ImportRetired for the permanently deleted IDs of a Chronik registry. It lacks the records
// that name a subject which the user may not read, and all those of release 0.4.0.
func (c *Client) RetiredRecords(ctx context.Context) (map[int]json.RawMessage, error) {
	type item struct {
		ID     int
		Record json.RawMessage
	}
	items, err := list(ctx, c, "/chronik/retired-ids", func(i item) int { return i.ID }, "records", "true")
	records := map[int]json.RawMessage{}
	for _, i := range items {
		if i.Record != nil {
			records[i.ID] = i.Record
		}
	}
	return records, err
}

// ImportRetired marks an unused ID as permanently deleted. record is the value that the topic of a Chronik registry has for the ID.
func (c *Client) ImportRetired(ctx context.Context, id int, record json.RawMessage) error {
	result := &recognized{result: new(struct{}), members: []string{"id"}, mayBeEmpty: true}
	return c.do(ctx, http.MethodPut, "/chronik/retired-ids", map[string]any{"id": id, "record": record}, result)
}

// IsRetired reports whether the registry has permanently deleted the ID of a version, while it had that schema.
func (c *Client) IsRetired(ctx context.Context, v Version) (bool, error) {
	body := struct {
		Version
		Copied bool `json:"copied"`
	}{v, true}
	var result struct {
		Retired bool `json:"retired"`
	}
	err := c.doOptional(ctx, http.MethodPost, "/chronik/retired-ids", body, withMember(&result, "retired"))
	if isUnsupported(err) {
		return false, nil
	}
	return result.Retired, err
}

// IgnoresCopied reports whether a Chronik registry runs release 0.4.0, which treats an Import like a manual import. Only that
// release rejects the method of IsRetired.
func (c *Client) IgnoresCopied(ctx context.Context) (bool, error) {
	err := c.doOptional(ctx, http.MethodPost, "/chronik/retired-ids", Version{ID: 1, Schema: Schema{Text: `"null"`}}, new(struct{}))
	if isUnsupported(err) {
		return Status(err) == http.StatusMethodNotAllowed, nil
	}
	return false, err
}

// IsKarapace reports whether the registry is Karapace, which names itself in its health check.
func (c *Client) IsKarapace(ctx context.Context) (bool, error) {
	// Without its topic, Karapace fails the health check, but still serves its schemas and this path. Older releases lack the path.
	if c.tryNodes(ctx, http.MethodGet, "/master_available", nil, withMember(new(struct{}), "master_available"), nil) == nil {
		return true, nil
	}
	var health struct {
		Version string `json:"karapace_version"`
	}
	err := c.doOptional(ctx, http.MethodGet, "/_health", nil, &health)
	if Status(err)/100 == 4 || isUnsupported(err) {
		return false, nil
	}
	return health.Version != "", err
}

// isUnsupported reports whether a registry lacks a path.
func isUnsupported(err error) bool {
	return slices.Contains([]int{http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented}, Status(err))
}
