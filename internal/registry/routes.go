package registry

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

type route struct {
	method, path string
	handle       func(*call) (any, error)
}

// routes is the whole API. http.ServeMux does not fit: it redirects paths that it would clean, and cannot run on the leader.
var routes = []route{
	{"GET", "/schemas/ids/{id}", (*call).getSchema},
	{"GET", "/schemas/ids/{id}/schema", (*call).getSchemaText},
	{"GET", "/schemas/ids/{id}/subjects", (*call).listSchemaSubjects},
	{"GET", "/schemas/ids/{id}/versions", (*call).listSchemaVersions},
	{"GET", "/schemas/guids/{guid}", (*call).getSchema},
	{"GET", "/schemas/guids/{guid}/ids", (*call).listSchemaIDs},
	{"GET", "/schemas/types", constant([]schema.Type{schema.JSON, schema.Protobuf, schema.Avro})},
	{"GET", "/schemas", (*call).listSchemas},

	{"GET", "/subjects", (*call).listSubjects},
	{"POST", "/subjects/{subject}", (*call).lookup},
	{"DELETE", "/subjects/{subject}", (*call).deleteSubject},
	{"GET", "/subjects/{subject}/metadata", (*call).getLatestWithMetadata},
	{"GET", "/subjects/{subject}/versions", (*call).listVersions},
	{"POST", "/subjects/{subject}/versions", (*call).register},
	{"GET", "/subjects/{subject}/versions/{version}", (*call).getVersion},
	{"DELETE", "/subjects/{subject}/versions/{version}", (*call).deleteVersion},
	{"GET", "/subjects/{subject}/versions/{version}/schema", (*call).getVersionText},
	{"GET", "/subjects/{subject}/versions/{version}/referencedby", (*call).listReferrers},

	{"POST", "/compatibility/subjects/{subject}/versions", (*call).checkCompatibility},
	{"POST", "/compatibility/subjects/{subject}/versions/{version}", (*call).checkCompatibility},

	{"GET", "/config", (*call).getConfig},
	{"PUT", "/config", (*call).updateConfig},
	{"DELETE", "/config", (*call).deleteConfig},
	{"GET", "/config/{subject}", (*call).getConfig},
	{"PUT", "/config/{subject}", (*call).updateConfig},
	{"DELETE", "/config/{subject}", (*call).deleteConfig},
	{"GET", "/mode", (*call).getMode},
	{"PUT", "/mode", (*call).setMode},
	{"DELETE", "/mode", (*call).deleteMode},
	{"GET", "/mode/{subject}", (*call).getMode},
	{"PUT", "/mode/{subject}", (*call).setMode},
	{"DELETE", "/mode/{subject}", (*call).deleteMode},

	{"GET", "/", constant(struct{}{})},
	{"POST", "/", constant(struct{}{})},
	{"GET", "/contexts", constant([]string{defaultContext})},
	{"GET", "/v1/metadata/deployment", constant(map[string][]string{"attributes": {}})},
	{"GET", "/v1/metadata/id", (*call).getClusterID},
	{"GET", "/v1/metadata/version", (*call).getServerVersion},
	{"GET", "/chronik/configured-subjects", (*call).listConfiguredSubjects},
	{"GET", "/chronik/id-floor", (*call).getIDFloor},
	{"GET", "/chronik/origin", (*call).getOrigin},
	{"GET", "/chronik/retired-ids", (*call).listRetiredIDs},
	{"POST", "/chronik/retired-ids", (*call).checkRetiredID},
	{"PUT", "/chronik/retired-ids", (*call).importRetiredID},
}

const defaultContext = "."

var (
	errUnknownPath = state.Errorf(http.StatusNotFound, "HTTP 404 Not Found")
	errWrongMethod = state.Errorf(http.StatusMethodNotAllowed, "HTTP 405 Method Not Allowed")
)

// match returns the route of a percent-encoded path, and its variables. It splits the path before it decodes it, because
// subjects contain slashes.
func match(method, path string) (*route, map[string]string, error) {
	segments := split(path)
	for i, escaped := range segments {
		var err error
		if segments[i], err = url.PathUnescape(escaped); err != nil {
			return nil, nil, state.Errorf(http.StatusBadRequest, "Invalid path: %v.", err)
		}
	}
	if len(segments) > 2 && segments[0] == "contexts" && strings.Trim(segments[1], ":") == defaultContext {
		segments = segments[2:]
	}
	if method == http.MethodHead {
		method = http.MethodGet
	}
	err := errUnknownPath
	for i := range routes {
		if vars, matches := routes[i].bind(segments); matches && routes[i].method == method {
			return &routes[i], vars, nil
		} else if matches {
			err = errWrongMethod
		}
	}
	return nil, nil, err
}

// split allows repeated slashes only at the ends, where they come from joining URLs. Inside, they are an empty variable.
func split(path string) []string { return strings.Split(strings.Trim(path, "/"), "/") }

func (r *route) bind(segments []string) (vars map[string]string, matches bool) {
	if strings.Count(r.path, "/") != len(segments) {
		return nil, false
	}
	pattern := split(r.path)
	fits := func(part, segment string) bool {
		return part == segment || strings.HasPrefix(part, "{") && segment != ""
	}
	if !slices.EqualFunc(pattern, segments, fits) {
		return nil, false
	}
	vars = map[string]string{}
	for i, part := range pattern {
		if strings.HasPrefix(part, "{") {
			vars[strings.Trim(part, "{}")] = segments[i]
		}
	}
	return vars, true
}

func constant(result any) func(*call) (any, error) {
	return func(*call) (any, error) { return result, nil }
}

func (c *call) getClusterID() (any, error) {
	clusters := map[string]string{"kafka-cluster": c.o.ClusterID(), "schema-registry-cluster": "schema-registry"}
	return map[string]any{"id": "", "scope": map[string]any{"path": []string{}, "clusters": clusters}}, nil
}

func (c *call) getServerVersion() (any, error) {
	return map[string]string{"version": c.o.Version, "commitId": ""}, nil
}
