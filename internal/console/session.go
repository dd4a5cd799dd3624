package console

import (
	"context"
	"crypto/rand"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/console/monitor"
)

const (
	sessionIdle        = 2 * time.Hour
	sessionLifetime    = 24 * time.Hour
	maxSessions        = 200
	maxSessionsPerUser = 10 // another sign-in ends the user's oldest session
)

// connection is the cluster as one identity sees it.
type connection struct {
	kafka   *kgo.Client
	admin   *kadm.Client
	monitor *monitor.Monitor
}

// session is a signed-in browser.
type session struct {
	*connection
	user    string
	schemas *serde.Decoder
	started time.Time
	alive   context.Context // done when the session has ended
	end     context.CancelFunc
	idle    *time.Timer
}

// sessions owns the sessions and their connections.
type sessions struct {
	timeout time.Duration
	alive   context.Context
	endAll  context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex
	byID   map[string]*session
	shared *connection // of the configured identity
}

func newSessions(timeout time.Duration) *sessions {
	alive, endAll := context.WithCancel(context.Background())
	return &sessions{timeout: timeout, alive: alive, endAll: endAll, byID: map[string]*session{}}
}

// adopt monitors the cluster through cl, and closes cl when ctx is done. The caller holds mu.
func (ss *sessions) adopt(ctx context.Context, cl *kgo.Client) *connection {
	c := &connection{cl, kadm.NewClient(cl), monitor.New(cl, ss.timeout)}
	if ctx.Err() != nil {
		cl.Close()
		return c
	}
	ss.running.Go(func() {
		defer cl.Close()
		c.monitor.Run(ctx)
	})
	return c
}

func (ss *sessions) sharedConnection(ctx context.Context, connect func(context.Context) (*kgo.Client, error)) (*connection, error) {
	ss.mu.Lock()
	shared := ss.shared
	ss.mu.Unlock()
	if shared != nil {
		return shared, nil
	}
	cl, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.shared == nil {
		ss.shared = ss.adopt(ss.alive, cl)
	} else {
		cl.Close()
	}
	return ss.shared, nil
}

// start returns the id of a new session, which owns cl. Without cl, it uses the shared connection.
func (ss *sessions) start(user string, cl *kgo.Client, schemas *serde.Decoder) (string, error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	own := slices.DeleteFunc(slices.Collect(maps.Values(ss.byID)), func(s *session) bool { return s.user != user || s.alive.Err() != nil })
	if len(own) >= maxSessionsPerUser {
		slices.MinFunc(own, func(a, b *session) int { return a.started.Compare(b.started) }).end()
	} else if len(ss.byID) >= maxSessions {
		return "", statusErrorf(http.StatusServiceUnavailable, "the console has reached its limit of %d sessions; try again later", maxSessions)
	}
	id, s := rand.Text(), &session{connection: ss.shared, user: user, schemas: schemas, started: time.Now()}
	s.alive, s.end = context.WithTimeout(ss.alive, sessionLifetime)
	s.idle = time.AfterFunc(sessionIdle, s.end)
	if cl != nil {
		s.connection = ss.adopt(s.alive, cl)
	}
	ss.byID[id] = s
	context.AfterFunc(s.alive, func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		s.idle.Stop()
		delete(ss.byID, id)
	})
	return id, nil
}

// find returns nil unless the session is alive.
func (ss *sessions) find(id string) *session {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.byID[id]
	if s == nil || s.alive.Err() != nil {
		return nil
	}
	s.idle.Reset(sessionIdle)
	return s
}

func (ss *sessions) close() {
	ss.mu.Lock()
	ss.endAll()
	ss.mu.Unlock()
	ss.running.Wait()
}
