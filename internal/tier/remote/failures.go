package remote

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/tier/cache"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// reportFor is how long a failure remains a problem if no reader repeats the request.
const reportFor = time.Minute

// failures tracks the requests whose last attempt failed. Fetch responses have no error message, so the cause
// reaches the operator only from here.
type failures struct {
	logger         *slog.Logger
	warnings       logging.Limiter
	awaitsAdoption func() bool

	mu      sync.Mutex
	current map[cache.Range]failure
}

type partitionName struct {
	topic string
	index int32
}

type failure struct {
	partitionName
	id  manifest.Partition
	err error
	at  time.Time
	// unadopted means that the pointer may predate the store, whose newer manifests can still list the records.
	unadopted bool
}

// permanent reports whether an error concerns one object rather than the store.
func permanent(err error) bool {
	for _, cause := range []error{
		objectstore.ErrNotFound, objectstore.ErrTruncated, objectstore.ErrArchived,
		object.ErrCorrupt, manifest.ErrCorrupt, manifest.ErrNewer,
	} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// record records the outcome of a request.
func (f *failures) record(l *replica.RemoteLog, what cache.Range, err error) {
	name := partitionName{l.Topic, l.Index}
	if err != nil {
		f.warnings.Warn(f.logger, l.Topic, "cannot read remote records", "topic", l.Topic, "partition", l.Index, "error", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		unadopted := l.Pointer.Adopting || f.awaitsAdoption()
		f.current[what] = failure{name, manifest.Partition{Topic: l.TopicID, Index: l.Index}, err, time.Now(), unadopted}
		return
	}
	maps.DeleteFunc(f.current, func(r cache.Range, x failure) bool { return r == what || x.partitionName == name && !permanent(x.err) })
}

func (f *failures) expire() {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.current, func(_ cache.Range, x failure) bool { return time.Since(x.at) >= reportFor })
}

// Repaired withdraws the reports of a partition's missing and corrupt objects.
func (r *Reader) Repaired(id manifest.Partition) {
	r.failures.mu.Lock()
	defer r.failures.mu.Unlock()
	maps.DeleteFunc(r.failures.current, func(_ cache.Range, x failure) bool {
		return x.id == id && permanent(x.err) && !errors.Is(x.err, objectstore.ErrArchived)
	})
}

// Problems implements problem.Source. It reports the latest failure of each partition.
func (r *Reader) Problems() (problems []problem.Problem) {
	latest := map[partitionName]failure{}
	r.failures.mu.Lock()
	for _, x := range r.failures.current {
		if x.at.After(latest[x.partitionName].at) {
			latest[x.partitionName] = x
		}
	}
	r.failures.mu.Unlock()
	for _, x := range latest {
		p := problem.Problem{Kind: problem.ObjectStore, Topic: x.topic, Partition: x.index, Detail: fmt.Sprintf("(%v)", x.err)}
		switch {
		case errors.Is(x.err, objectstore.ErrArchived):
			p.Message = "with an archived object in the object store; its records are intact, and consumers wait until you restore it"
		case permanent(x.err) && x.unadopted:
			p.Message = "with an object that is missing or corrupt in a store that this cluster has not adopted; its records may be " +
				"intact, so resolve the store's problem first (this report clears a minute after the last failed read)"
		case permanent(x.err):
			p.Message = "with a missing or corrupt object in the object store; unless a replica replaces it, restore the object, or delete " +
				"the records through its offsets with 'chronik-server topic truncate'; delete a read-only mirrored topic instead, " +
				"if its source still has them (this report clears after a repair, or a minute after the last failed read)"
		default:
			p.Warning, p.Message = true, "with failing downloads from the object store; consumers of remote records wait until the cause is fixed"
		}
		problems = append(problems, p)
	}
	return problems
}
