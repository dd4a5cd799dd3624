// Package console serves the web console. It is a Kafka client: each session has its own connections, so the cluster
// applies that user's ACLs and quotas, and names the user in its audit log.
//
// A request passes the guard (guard.go), gets its session (session.go), and reaches a page, an action or a stream
// (request.go). Only actions change the cluster. Package view renders the HTML.
package console

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/console/view"
)

// Access is the way in which users are admitted.
type Access int8

const (
	// ByToken admits browsers that have presented the token. They share the configured identity.
	ByToken Access = iota
	// ByPassword has each user sign in with SASL credentials.
	ByPassword
	// Anonymous admits everyone, with the configured identity.
	Anonymous
)

// Config configures a Server.
type Config struct {
	Access Access
	// Connect returns a client with the configured identity, and SignIn one for a user whom the cluster has
	// authenticated. Users see their errors.
	Connect func(ctx context.Context) (*kgo.Client, error)
	SignIn  func(ctx context.Context, user, password string) (*kgo.Client, error)
	User    string // of the configured identity, for display
	// RegistryOf, if set, returns the schema registry client of a user who has signed in. It replaces that of Decoder.
	RegistryOf func(user, password string) (*subjects.Client, error)

	BasePath     string   // "", or a path without a final slash
	AllowedHosts []string // names under which browsers reach the console, beside localhost
	ReadOnly     bool
	Decoder      *serde.Decoder
	Timeout      time.Duration // of an operation on the cluster
	Version      string
	Logger       *slog.Logger
}

// Server is the console's HTTP handler.
type Server struct {
	config   Config
	token    string
	view     *view.View
	sessions *sessions
	replays  replayJobs
	routes   http.Handler
	signIns  chan struct{} // a semaphore
	scans    chan struct{} // a semaphore
}

// New returns a server, which must be closed.
func New(c Config) (*Server, error) {
	v, err := view.New(c.BasePath)
	if err != nil {
		return nil, err
	}
	s := &Server{
		config: c, token: rand.Text(), view: v, sessions: newSessions(c.Timeout),
		signIns: make(chan struct{}, maxSignIns), scans: make(chan struct{}, maxScans),
	}
	mux := http.NewServeMux()
	mux.Handle("GET /static/{name}", v)
	mux.HandleFunc("POST /sign-in", s.signIn)
	mux.HandleFunc("POST /sign-out", s.signOut)
	mux.Handle("GET /topics/{topic}/search", s.stream((*request).search))
	mux.Handle("GET /topics/{topic}/export", s.stream((*request).export))
	mux.Handle("GET /topics/{topic}/download", s.stream((*request).download))
	for pattern, p := range pages() {
		mux.Handle("GET "+pattern, s.page(p))
	}
	for pattern, a := range actions() {
		mux.Handle("POST "+pattern, s.action(a))
	}
	s.routes = http.StripPrefix(c.BasePath, mux)
	return s, nil
}

// pages lists the pages by path. Only topic names are safe in a path; other names, such as "..", go in the query.
func pages() map[string]page {
	return map[string]page{
		"/{$}":                       {"overview", "Overview", (*request).overview},
		"/topics":                    {"topics", "Topics", (*request).topics},
		"/topics/{topic}":            {"messages", "Topics", (*request).messages},
		"/topics/{topic}/record":     {"record", "Topics", (*request).record},
		"/topics/{topic}/partitions": {"partitions", "Topics", (*request).partitions},
		"/topics/{topic}/settings":   {"settings", "Topics", (*request).settings},
		"/topics/{topic}/groups":     {"topic-groups", "Topics", (*request).topicGroups},
		"/topics/{topic}/replays":    {"replays", "Topics", (*request).replays},
		"/groups":                    {"groups", "Groups", (*request).groups},
		"/group":                     {"group", "Groups", (*request).group},
		"/schemas":                   {"subjects", "Schemas", (*request).subjects},
		"/subject":                   {"subject", "Schemas", (*request).subject},
		"/transactions":              {"transactions", "Transactions", (*request).transactions},
		"/mirrors":                   {"mirrors", "Mirrors", (*request).mirrors},
		"/mirror":                    {"mirror", "Mirrors", (*request).mirror},
		"/users":                     {"users", "Users", (*request).users},
		"/acls":                      {"acls", "ACLs", (*request).acls},
		"/quotas":                    {"quotas", "Quotas", (*request).quotas},
		"/":                          {"error", "Not found", func(*request) (any, error) { return nil, errNoPage }},
	}
}

func actions() map[string]action {
	return map[string]action{
		"/topics":                       (*request).createTopic,
		"/topics/{topic}/settings":      (*request).changeSetting,
		"/topics/{topic}/partitions":    (*request).addPartitions,
		"/topics/{topic}/truncate":      (*request).truncateTopic,
		"/topics/{topic}/delete":        (*request).deleteTopic,
		"/topics/{topic}/produce":       (*request).produce,
		"/topics/{topic}/resend":        (*request).resend,
		"/topics/{topic}/replays":       (*request).countReplay,
		"/topics/{topic}/replays/start": (*request).startReplay,
		"/topics/{topic}/replays/stop":  (*request).stopReplay,
		"/group/reset":                  (*request).resetGroup,
		"/group/delete":                 (*request).deleteGroup,
		"/transactions/abort":           (*request).abortTransaction,
		"/users":                        (*request).setPassword,
		"/users/delete":                 (*request).deleteUser,
		"/acls":                         (*request).createACL,
		"/acls/delete":                  (*request).deleteACL,
		"/quotas":                       (*request).setQuota,
		"/quotas/delete":                (*request).deleteQuota,
	}
}

// EntryPath returns the path and query at which a browser enters the console.
func (s *Server) EntryPath() string {
	if s.config.Access == ByToken {
		return s.view.URL("/", "token", s.token)
	}
	return s.view.URL("/")
}

// Connect connects with the configured identity and starts sampling. Otherwise the first request does that.
func (s *Server) Connect(ctx context.Context) error {
	_, err := s.sessions.sharedConnection(ctx, s.config.Connect)
	return err
}

// Close ends all sessions and cancels their requests and replays.
func (s *Server) Close() {
	s.sessions.close()
	s.replays.wait()
}
