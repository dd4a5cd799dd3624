// Package source connects a node to the clusters that it mirrors.
//
// Addresses and credentials come from a Kafka client properties file on the node, never from a request. The file and
// the stores that it names are compared by content, because Kubernetes swaps symbolic links without notice. A change
// replaces the client. If the new files are unusable, a client that has worked stays in use.
//
// Errors and log lines contain no secret. The mutex of Sources is never held while a file is read or a client closes.
package source

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
)

const (
	// checkInterval is how long a client is returned without a look at its files.
	checkInterval = time.Second
	// watchInterval is how often the files of all mirrors are checked, whether or not this node uses them.
	watchInterval = 10 * time.Second
	// idleTimeout is how long a client must be unused before it closes, as after the deletion of its mirror.
	idleTimeout = 10 * time.Minute
)

var errClosed = errors.New("the node is shutting down")

// Options are the dependencies of Sources.
type Options struct {
	NodeID int32
	// Locate returns the path of a mirror's properties file.
	Locate   func(mirror string) (string, error)
	ReadFile func(name string) ([]byte, error)
	Environ  []string // for values of the form ${env:NAME}
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
	Logger   *slog.Logger
	// Mirrors returns the names of the cluster's mirrors. If it is nil, only Client checks files.
	Mirrors func() []string
	// ClusterID returns the ID of a mirror's source, or "" if the mirror does not exist. It may be nil.
	ClusterID func(mirror string) string
}

// Sources holds one client for each mirror. It is safe for concurrent use.
type Sources struct {
	o      Options
	logins kerberos.Logins

	mu      sync.Mutex
	entries map[string]*entry // nil after Run has returned
}

type entry struct {
	client      *Client
	fingerprint [sha256.Size]byte // of the files from which client was built
	checked     time.Time
	broken      error // why the current files are not in use
}

// New returns Sources without clients. Run closes those that are created later.
func New(o Options) *Sources { return &Sources{o: o, entries: map[string]*entry{}} }

// Client returns the shared client for a mirror's source. It does not connect. A reload closes the client, so callers
// request it again for each pass, and never close it.
func (s *Sources) Client(mirror string) (*Client, error) {
	current, due := s.current(mirror)
	if !due {
		return current.client, nil
	}
	return s.refresh(mirror, current)
}

func (s *Sources) refresh(mirror string, current entry) (*Client, error) {
	client, err := s.reload(mirror, current)
	if err != nil {
		return nil, err
	}
	return s.replaceStrayed(mirror, client)
}

// Rebootstrap applies a mirror's files immediately, because a script may just have written them. It also makes the client of a
// future mirror follow its bootstrap servers, if they lead to another cluster than before.
func (s *Sources) Rebootstrap(ctx context.Context, mirror string) error {
	current, _ := s.current(mirror)
	client, err := s.refresh(mirror, current)
	if err != nil || s.clusterID(mirror) != "" || !client.worked.Load() {
		return err
	}
	fresh, err := client.clone(nil, client.reached)
	if err != nil {
		return err
	}
	defer fresh.Close()
	if _, err := fresh.ClusterID(ctx); err != nil {
		return err
	}
	_, err = s.replaceStrayed(mirror, client)
	return err
}

func (s *Sources) clusterID(mirror string) string {
	if s.o.ClusterID == nil {
		return ""
	}
	return s.o.ClusterID(mirror)
}

// replaceStrayed returns the client to use. It starts at the bootstrap servers if the one seen has reached a wrong cluster,
// and at the successors of brokers that have lost their controller.
func (s *Sources) replaceStrayed(mirror string, seen *Client) (*Client, error) {
	successors := seen.isolation.found()
	if successors == nil && !seen.reached.strayed(s.clusterID(mirror)) {
		return seen, nil
	}
	spare, err := seen.clone(successors, &reached{})
	if err != nil {
		return nil, err
	}
	defer func() { spare.Close() }()
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries[mirror]
	if e == nil {
		return nil, errClosed
	}
	if e.client == seen { // otherwise a concurrent check was faster
		e.client, spare = spare, seen
	}
	return e.client, nil
}

// reload returns the client for a mirror's current files.
func (s *Sources) reload(mirror string, current entry) (*Client, error) {
	var fingerprint [sha256.Size]byte
	var built *Client
	p, path, err := s.read(mirror)
	if err == nil {
		fingerprint = p.Fingerprint()
		if fingerprint == current.fingerprint && !current.client.kerberos.checkFiles() {
			built = current.client
		} else {
			built, err = newClient(p, path, s.o.Dial)
		}
	}
	client, obsolete, err := s.install(mirror, current.client, built, fingerprint, err)
	if obsolete != nil {
		obsolete.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", s.o.NodeID, err)
	}
	return client, nil
}

// current returns a copy of a mirror's entry, and whether the caller must check its files.
func (s *Sources) current(mirror string) (_ entry, due bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries[mirror]
	if e == nil {
		return entry{}, true
	}
	// An operator who corrects a file that has never worked expects the next attempt to use it.
	if due = time.Since(e.checked) >= checkInterval || !e.client.worked.Load(); due {
		e.checked = time.Now()
	}
	return *e, due
}

func (s *Sources) read(mirror string) (_ *properties.Properties, path string, _ error) {
	path, err := s.o.Locate(mirror)
	if err != nil {
		return nil, "", err
	}
	missing := false
	p := &properties.Properties{KerberosLogins: &s.logins, ReadFile: func(name string) ([]byte, error) {
		content, err := s.o.ReadFile(name)
		missing = errors.Is(err, fs.ErrNotExist)
		return content, err
	}}
	err = p.File("mirror.source."+mirror+".config", path, s.o.Environ)
	if missing {
		err = fmt.Errorf("%s does not exist; create it on every node, with bootstrap.servers and the other client properties for the source", path)
	}
	p.ReadFile = s.o.ReadFile
	return p, path, err
}

// install records the outcome of a check that started with the client seen. It returns the client to use, and the one
// to close.
func (s *Sources) install(mirror string, seen, built *Client, fingerprint [sha256.Size]byte, err error) (use, obsolete *Client, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if built != seen {
		obsolete = built
	}
	e := s.entries[mirror]
	switch {
	case s.entries == nil:
		return nil, obsolete, errClosed
	case e != nil && e.client != seen: // a concurrent check was faster
		return e.client, obsolete, nil
	case err != nil && (e == nil || !seen.worked.Load()):
		return nil, nil, err
	case err != nil:
		if e.broken == nil || e.broken.Error() != err.Error() {
			s.o.Logger.Warn("cannot reload mirror source; keeping the previous properties", "mirror", mirror, "error", err)
		}
		e.broken = err
		return seen, nil, nil
	case built == seen:
		if e != nil {
			e.broken = nil
		}
		return seen, nil, nil
	case e != nil:
		s.o.Logger.Info("reloaded mirror source", "mirror", mirror)
	}
	s.entries[mirror] = &entry{client: built, fingerprint: fingerprint, checked: time.Now()}
	return built, seen, nil
}

// peek returns a copy of a mirror's entry, or the zero value.
func (s *Sources) peek(mirror string) entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[mirror]; e != nil {
		return *e
	}
	return entry{}
}

// Broken returns why Client returned a client of earlier files, or nil.
func (s *Sources) Broken(mirror string) error { return s.peek(mirror).broken }

// Throttled reports whether a quota of the source delays a mirror's requests, or has done so a moment ago.
func (s *Sources) Throttled(mirror string) bool {
	client := s.peek(mirror).client
	return client != nil && time.Since(time.UnixMilli(client.throttledUntil.Load())) < retryTimeout
}

// CertificateExpires returns when the client certificate that a mirror uses on this node expires, or the zero time.
func (s *Sources) CertificateExpires(mirror string) time.Time {
	if c := s.peek(mirror).client; c != nil {
		return c.expires
	}
	return time.Time{}
}

// Problems warns of unusable files, which would stall a mirror after a restart. It does not block.
func (s *Sources) Problems(mirror string) (problems []problem.Problem) {
	e := s.peek(mirror)
	if e.client == nil {
		return nil
	}
	if e.broken != nil {
		problems = append(problems, problem.Problem{Kind: problem.Mirror, Warning: true, Message: fmt.Sprintf(
			"node %d cannot reload the source of mirror %s, and uses the previous properties until it restarts: %v", s.o.NodeID, mirror, e.broken)})
	}
	for _, err := range e.client.kerberos.problems() {
		problems = append(problems, problem.Problem{Kind: problem.Mirror, Warning: true, Message: fmt.Sprintf(
			"mirror %s on node %d: %v", mirror, s.o.NodeID, err)})
	}
	return problems
}

// Run watches the files and closes idle clients. It closes all clients when ctx ends.
func (s *Sources) Run(ctx context.Context) error {
	idle, watch := time.NewTicker(idleTimeout), time.NewTicker(watchInterval)
	defer idle.Stop()
	defer watch.Stop()
	for {
		select {
		case <-ctx.Done():
			closeAll(s.remove(true))
			return nil
		case <-idle.C:
			closeAll(s.remove(false))
		case <-watch.C:
		}
		s.reloadAll()
	}
}

func closeAll(clients []*Client) {
	for _, c := range clients {
		c.Close()
	}
}

// reloadAll keeps the warnings about files current during a pause, and on a node that copies nothing but can take over.
// It neither connects nor keeps a client from falling idle.
func (s *Sources) reloadAll() {
	if s.o.Mirrors == nil {
		return
	}
	for _, mirror := range s.o.Mirrors() {
		_, err := s.reload(mirror, s.peek(mirror))
		if err != nil { // the mirror reports it when it needs this node
			s.o.Logger.Debug("cannot load mirror source", "mirror", mirror, "error", err)
		}
	}
}

// remove takes out the idle clients, or all clients for good.
func (s *Sources) remove(all bool) (removed []*Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for mirror, e := range s.entries {
		if active := e.client.active.Swap(false); all || !active && time.Since(e.checked) > idleTimeout {
			removed = append(removed, e.client)
			delete(s.entries, mirror)
		}
	}
	if all {
		s.entries = nil
	}
	return removed
}
