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
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
)

const (
	// checkInterval is how long a client is returned without a look at its files.
	checkInterval = time.Second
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

// Broken returns why Client returned a client of earlier files, or nil.
func (s *Sources) Broken(mirror string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[mirror]; e != nil {
		return e.broken
	}
	return nil
}

// CertificateExpires returns when the client certificate that a mirror uses on this node expires, or the zero time.
func (s *Sources) CertificateExpires(mirror string) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[mirror]; e != nil {
		return e.client.expires
	}
	return time.Time{}
}

// Problems implements problem.Source. It warns of unusable files, which would stall their mirror after a restart.
func (s *Sources) Problems() (problems []problem.Problem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, mirror := range slices.Sorted(maps.Keys(s.entries)) {
		if err := s.entries[mirror].broken; err != nil {
			problems = append(problems, problem.Problem{Kind: problem.Mirror, Warning: true, Message: fmt.Sprintf(
				"node %d cannot reload the source of mirror %s, and uses the previous properties until it restarts: %v", s.o.NodeID, mirror, err)})
		}
		for _, err := range s.entries[mirror].client.kerberos.problems() {
			problems = append(problems, problem.Problem{Kind: problem.Mirror, Warning: true, Message: fmt.Sprintf(
				"mirror %s on node %d: %v", mirror, s.o.NodeID, err)})
		}
	}
	return problems
}

// Run closes idle clients, and all clients when ctx ends.
func (s *Sources) Run(ctx context.Context) error {
	ticker := time.NewTicker(idleTimeout)
	defer ticker.Stop()
	for ending := false; !ending; {
		select {
		case <-ctx.Done():
			ending = true
		case <-ticker.C:
		}
		for _, c := range s.remove(ending) {
			c.Close()
		}
	}
	return nil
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
