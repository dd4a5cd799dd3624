package subjects

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Latest selects the newest version of a subject.
const Latest = -1

// Reference points from a schema to a version that it uses.
type Reference = schema.Reference

// Schema is the content of a version.
type Schema struct {
	Type       string          `json:"schemaType,omitempty"` // AVRO, PROTOBUF or JSON
	Text       string          `json:"schema"`
	References []Reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
}

// Version is a registered schema. One that was read by ID or GUID may have no subject and no number.
type Version struct {
	Subject string `json:"subject,omitempty"`
	Number  int    `json:"version,omitempty"`
	ID      int    `json:"id,omitempty"`
	GUID    string `json:"guid,omitempty"`
	Millis  int64  `json:"ts,omitempty"` // when it was registered
	// Unparsed marks a schema that Chronik has imported as text.
	Unparsed bool `json:"unparsed,omitempty"`
	// EmptyValues is set if Chronik knows that the empty metadata properties were no nulls. An import passes it on.
	EmptyValues string `json:"emptyValues,omitempty"`
	// Sorted means that a copy from Karapace has normalized the text. An import passes it on.
	Sorted bool `json:"sorted,omitempty"`
	Schema
}

// versionMembers identify a version in a response. A registration may return only the ID, and Confluent omits an empty text.
var versionMembers = []string{"schema", "id", "schemaType"}

// fetch requests a version. Registries omit the type of Avro schemas.
func (c *Client) fetch(ctx context.Context, method, path string, body any, query ...string) (v Version, _ error) {
	err := c.do(ctx, method, path, body, withMember(&v, versionMembers...), query...)
	v.Type = cmp.Or(v.Type, "AVRO")
	return v, err
}

func versionPath(subject string, version int) string {
	path := subjectPath("/subjects", subject) + "/versions/"
	if version == Latest {
		return path + "latest"
	}
	return path + strconv.Itoa(version)
}

// Subjects returns the names of the subjects in order, optionally with those that have only soft-deleted versions.
func (c *Client) Subjects(ctx context.Context, deleted bool) ([]string, error) {
	names, err := list(ctx, c, "/subjects", itself[string], "deleted", strconv.FormatBool(deleted))
	slices.Sort(names)
	return names, err
}

// Versions returns the version numbers of a subject in order, optionally with the soft-deleted ones.
func (c *Client) Versions(ctx context.Context, subject string, deleted bool) ([]int, error) {
	numbers, err := list(ctx, c, subjectPath("/subjects", subject)+"/versions", itself[int], "deleted", strconv.FormatBool(deleted))
	slices.Sort(numbers)
	return numbers, err
}

// Version returns a version of a subject, optionally even if it is soft-deleted.
func (c *Client) Version(ctx context.Context, subject string, number int, deleted bool) (Version, error) {
	return c.fetch(ctx, http.MethodGet, versionPath(subject, number), nil, "deleted", strconv.FormatBool(deleted))
}

// ByID returns the schema with an ID.
func (c *Client) ByID(ctx context.Context, id int) (Version, error) {
	v, err := c.fetch(ctx, http.MethodGet, "/schemas/ids/"+strconv.Itoa(id), nil)
	v.ID = id
	return v, err
}

// ByIDIn is ByID for a record that is expected to be of a subject. An ID can have a schema in each of Confluent's contexts, and
// the subject selects among them. The schema need not be in that subject.
func (c *Client) ByIDIn(ctx context.Context, id int, subject string) (Version, error) {
	v, err := c.fetch(ctx, http.MethodGet, "/schemas/ids/"+strconv.Itoa(id), nil, "subject", subject)
	if Status(err) == http.StatusForbidden { // the client may have permission only for the schema's real subject
		return c.ByID(ctx, id)
	}
	v.ID = id
	return v, err
}

// SubjectsOf returns the subjects that have the schema of ByIDIn, including the soft-deleted ones.
func (c *Client) SubjectsOf(ctx context.Context, id int, subject string) (names []string, _ error) {
	err := c.do(ctx, http.MethodGet, "/schemas/ids/"+strconv.Itoa(id)+"/subjects", nil, &names, "subject", subject, "deleted", "true")
	return names, err
}

// ByGUID returns the schema with a GUID.
func (c *Client) ByGUID(ctx context.Context, guid string) (Version, error) {
	return c.fetch(ctx, http.MethodGet, "/schemas/guids/"+url.PathEscape(guid), nil)
}

// Register adds a schema to a subject, unless the subject has it already, and returns its version.
func (c *Client) Register(ctx context.Context, subject string, s Schema, normalize bool) (Version, error) {
	path, normalized := subjectPath("/subjects", subject), strconv.FormatBool(normalize)
	v, err := c.fetch(ctx, http.MethodPost, path+"/versions", s, "normalize", normalized)
	if err == nil && v.Number == 0 { // older registries return only the ID
		v, err = c.fetch(ctx, http.MethodPost, path, s, "normalize", normalized)
	}
	v.Subject = cmp.Or(v.Subject, subject)
	return v, err
}

// Import registers another registry's version with its number and ID. The subject must be in the mode IMPORT. Chronik also
// accepts the GUID, the time and the soft deletion, and keeps an invalid schema as text. readMillis, unless it is 0, is the time up
// to which the copy has read its source.
func (c *Client) Import(ctx context.Context, e Entry, readMillis int64) error {
	path := subjectPath("/subjects", e.Subject) + "/versions"
	e.Subject = ""
	body := struct {
		Entry
		Copied     bool  `json:"copied"`
		ReadMillis int64 `json:"readTs,omitempty"`
	}{e, true, readMillis}
	return c.do(ctx, http.MethodPost, path, body, withMember(new(struct{}), "id"))
}

// Verdict is the result of a compatibility check.
type Verdict struct {
	Compatible bool     `json:"is_compatible"`
	Messages   []string `json:"messages"`
}

// Check compares a schema with a version of a subject. For version 0, the subject's compatibility level selects the
// versions, as in a registration.
func (c *Client) Check(ctx context.Context, subject string, version int, s Schema, normalize bool) (v Verdict, _ error) {
	path := versionPath(subject, version)
	if version == 0 {
		path = subjectPath("/subjects", subject) + "/versions"
	}
	err := c.do(ctx, http.MethodPost, "/compatibility"+path, s, withMember(&v, "is_compatible"),
		"verbose", "true", "normalize", strconv.FormatBool(normalize))
	return v, err
}

// DeleteVersion soft-deletes a version, or permanently deletes one that is soft-deleted.
func (c *Client) DeleteVersion(ctx context.Context, subject string, number int, permanent bool) (deleted int, _ error) {
	err := c.do(ctx, http.MethodDelete, versionPath(subject, number), nil, &deleted, "permanent", strconv.FormatBool(permanent))
	return deleted, err
}

// DeleteSubject is DeleteVersion for all versions of a subject.
func (c *Client) DeleteSubject(ctx context.Context, subject string, permanent bool) (deleted []int, _ error) {
	err := c.do(ctx, http.MethodDelete, subjectPath("/subjects", subject), nil, &deleted, "permanent", strconv.FormatBool(permanent))
	return deleted, err
}
