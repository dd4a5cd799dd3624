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
	// Confirm returns nil when a majority has shown that it knows no later term. index is that of a committed entry.
	Confirm(term, index uint64) error
	// AnnounceCommit tells the followers that an entry is committed. It does not wait.
	AnnounceCommit(term, index uint64)
	// IsMember reports whether a node replicates the log, with a vote or without.
	IsMember(node int32) bool
	// Lateness returns how late messages of the followers have recently been.
	Lateness(now time.Time) time.Duration
}

// Host is the node that runs the loop.
type Host interface {
	// Formation returns a new command that forms the cluster which the data directory belongs to.
	Formation() *clusterv1.FormCluster
	// Image returns the metadata that this node has published, whoever leads.
	Image() *metadata.Image
	// Digest returns the digest of this node's image at a recent index.
	Digest(index uint64) (digest uint64, known bool)
	// Diverged reports that this node's image differs from that of the majority, which includes other. It must not block.
	Diverged(index uint64, other int32)
}

// Nodes is what this node knows of the processes of all nodes, whoever leads, and how it asks them.
type Nodes interface {
	// Heard returns when a node last called this one or responded to it.
	Heard(node int32) time.Time
	// Met reports whether a process of a node was heard, and no later one.
	Met(node int32, incarnation [16]byte) bool
	// Gone reports whether a process of a node is known to have exited.
	Gone(node int32, incarnation [16]byte) bool
	// LogEnds asks a node how far its logs of partitions without a leader reach.
	LogEnds(ctx context.Context, node int32, req *clusterv1.LogEndsRequest) (*clusterv1.LogEndsResponse, error)
}

// Options is what a Loop is made from. There are no defaults.
type Options struct {
	NodeID int32
	Host   Host
	Nodes  Nodes
	Seeds  Seeds // nil if the cluster starts empty

	// Env has the settings that decisions use. The loop adds what only it knows.
	Env controller.Env
	// FixedReplication names the internal topics that get no further replicas as the cluster grows.
	FixedReplication []string
	// Imbalance is how many percent of the partitions that prefer a broker may have another leader.
	Imbalance int

	Beat        time.Duration // interval of the brokers' heartbeats
	Session     time.Duration // how long a broker is silent before it is fenced
	LogEndsWait time.Duration // how long an election waits for replicas that may have more records
	LeaderCheck time.Duration // interval of the checks for preferred leaders; negative: never

	Quotas     *quota.Quotas
	Clock      clock.Clock // the wall clock that entries carry
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}
