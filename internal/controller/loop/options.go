package loop

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/quota"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Log is the replicated metadata log, as its leader uses it. After an error that wraps ErrNotController nothing was
// written; after any other error the next leader may still commit the entry.
type Log interface {
	// Image returns the metadata after the last applied entry.
	Image() *metadata.Image
	// Barrier returns when everything that was committed before is in the image.
	Barrier() error
	// Append commits and applies an encoded entry, and returns the image after it.
	Append(entry []byte) (*metadata.Image, error)
	// Confirm returns nil once a majority has confirmed that it knows no later term. index must be committed.
	Confirm(term, index uint64) error
	// AnnounceCommit notifies the followers that an entry is committed. It does not block.
	AnnounceCommit(term, index uint64)
	// IsMember reports whether a node replicates the log, as a voter or a nonvoter.
	IsMember(node int32) bool
	// Lateness returns the recent delay of the followers' messages.
	Lateness(now time.Time) time.Duration
}

// Host is the node that runs the loop.
type Host interface {
	// Formation returns a new command that bootstraps the cluster to which the data directory belongs.
	Formation() *clusterv1.FormCluster
	// Image returns the metadata that this node has published, whether or not it is the leader.
	Image() *metadata.Image
	// Digest returns the digest of this node's image at a recent index.
	Digest(index uint64) (digest uint64, known bool)
	// Diverged reports that this node's image differs from that of the majority, which includes the node other.
	// It must not block.
	Diverged(index uint64, other int32)
}

// Nodes is this node's view of the processes of all nodes. It is maintained whether or not this node is the
// leader.
type Nodes interface {
	// Heard returns when a node last called this one or responded to it.
	Heard(node int32) time.Time
	// Met reports whether this node has heard from the given process of a node, and from no later process.
	Met(node int32, incarnation [16]byte) bool
	// Gone reports whether a process of a node is known to have exited.
	Gone(node int32, incarnation [16]byte) bool
	// LogEnds requests from a node the log ends of leaderless partitions.
	LogEnds(ctx context.Context, node int32, req *clusterv1.LogEndsRequest) (*clusterv1.LogEndsResponse, error)
}

// Options configures a Loop. There are no defaults.
type Options struct {
	NodeID int32
	Host   Host
	Nodes  Nodes
	Seeds  Seeds // nil if the cluster starts empty

	// Env has the settings that decisions use. The loop fills in LogEnds, Absent and Mutations.
	Env controller.Env
	// FixedReplication names the internal topics that get no further replicas as the cluster grows.
	FixedReplication []string
	// Imbalance is the tolerated percentage of a broker's preferred partitions that have another leader.
	Imbalance int
	// MayLoseSchemas reports whether the registry's leader may have schemas only in its memory. The periodic election then leaves
	// that leader in place. It may be nil.
	MayLoseSchemas func(ctx context.Context, leader int32) bool

	Beat        time.Duration // interval of the brokers' heartbeats
	Session     time.Duration // how long a broker may be silent before it is fenced
	LogEndsWait time.Duration // how long an election waits for replicas that may have more records
	LeaderCheck time.Duration // interval of the checks for preferred leaders; negative: never

	Quotas     *quota.Quotas
	Clock      clock.Clock // the source of the entries' timestamps
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}
