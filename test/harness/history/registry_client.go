package history

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// RegistryListener is the value of registry.listeners that Workload.Registry needs. Each node must have its own host.
const RegistryListener = "http://0.0.0.0:" + registryPort

const (
	registryPort = "8081"
	// registryTimeout is long enough for most requests to wait out a failover.
	registryTimeout = 5 * time.Second
)

// Registry locates the schema registry of a cluster.
type Registry struct {
	Hosts []string
	// Pace is the mean time between rounds of registrations.
	Pace time.Duration
	// Dial is nil for the real network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// registryClient never retries, so that each request is one operation of the history.
type registryClient struct{ http.Client }

func newRegistryClient(r *Registry) *registryClient {
	return &registryClient{http.Client{Timeout: registryTimeout, Transport: &http.Transport{DialContext: r.Dial}}}
}

// statusError is a response other than 200.
type statusError struct {
	status        int
	request, body string
}

func (e *statusError) Error() string {
	return fmt.Sprintf("%s: HTTP %d %s", e.request, e.status, e.body)
}

// statusOf returns the HTTP status that an error stands for, or 0 if there was no response.
func statusOf(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.status
	}
	return 0
}

// schemaReply has the fields of all responses that describe a schema.
type schemaReply struct {
	ID     int    `json:"id"`
	Schema string `json:"schema"`
}

// do sends a request, with a schema unless that is nil, and decodes the response into reply.
func (c *registryClient) do(ctx context.Context, host, method, path string, s *testSchema, reply any) error {
	var body []byte
	if s != nil {
		body, _ = json.Marshal(map[string]string{"schema": s.text()}) // strings always encode
	}
	url := "http://" + net.JoinHostPort(host, registryPort) + path
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK || json.Unmarshal(body, reply) != nil {
		return &statusError{resp.StatusCode, method + " " + url, string(body)}
	}
	return nil
}

// fieldDefaults has Avro types of which none can read another.
var fieldDefaults = map[string]string{"long": "0", "boolean": "false", "string": `""`}

func (s testSchema) text() string {
	return fmt.Sprintf(`{"type":"record","name":"R","doc":"%d","fields":[{"name":%q,"type":%q,"default":%s}]}`,
		s.serial, s.field, s.kind, fieldDefaults[s.kind])
}

// parseTestSchema returns the zero value for a text that the workload cannot have registered.
func parseTestSchema(text string) testSchema {
	var parsed struct {
		Doc    int64 `json:"doc,string"`
		Fields []struct{ Name, Type string }
	}
	if json.Unmarshal([]byte(text), &parsed) != nil || len(parsed.Fields) != 1 {
		return testSchema{}
	}
	return testSchema{parsed.Doc, parsed.Fields[0].Name, parsed.Fields[0].Type}
}
