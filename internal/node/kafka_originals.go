package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/seed"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// originalsCheck is the interval at which Kafka's files are measured, or their removal is retried.
const originalsCheck = time.Minute

// kafkaOriginals reports the space of Kafka's original files, and removes them when the import is finished.
type kafkaOriginals struct {
	node        int32
	dir         *dataDirectory
	set         *storage.Directories
	metadataDir string // Kafka's metadata.log.dir, unless the node uses that directory
	metadataFS  vfs.FS // a stall of that disk must not stop the node
	log         *slog.Logger

	imported atomic.Bool
	finished atomic.Bool
	wake     chan struct{}          // one token: imported or finished was set
	warning  atomic.Pointer[string] // nil without originals
}

func (n *Node) newKafkaOriginals() *kafkaOriginals {
	dirs := seed.DirsAt(n.cfg, n.dir.path)
	return &kafkaOriginals{
		node: n.cfg.NodeID, dir: n.dir, set: n.storage, metadataDir: dirs.Metadata, metadataFS: n.env.unwatchedFS,
		log: n.log, wake: make(chan struct{}, 1),
	}
}

// OnImage implements metadata.Subscriber.
func (k *kafkaOriginals) OnImage(img *metadata.Image, _ *metadata.Delta) {
	origin := img.KafkaOrigin()
	if origin != nil && !k.imported.Load() || origin.GetFinished() && !k.finished.Load() {
		k.finished.Store(origin.GetFinished())
		k.imported.Store(true)
		chans.Signal(k.wake)
	}
}

// Run returns when ctx ends.
func (k *kafkaOriginals) Run(ctx context.Context) error {
	for {
		var again <-chan time.Time
		switch warning := k.check(ctx); {
		case ctx.Err() != nil: // the warning would only report the cancellation
		case warning != "":
			k.warning.Store(&warning)
			again = time.After(originalsCheck)
		default:
			k.warning.Store(nil)
		}
		if k.imported.Load() && k.set.Several() { // a directory may return with its originals
			again = time.After(originalsCheck)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-k.wake:
		case <-again:
		}
	}
}

// check removes the originals if that is due, and describes those that remain.
func (k *kafkaOriginals) check(ctx context.Context) string {
	phase, err := datadir.ImportPhase(k.dir.fs, k.dir.path)
	present := phase == datadir.Imported || err != nil
	if k.finished.Load() {
		pending := present || phase == datadir.Finishing
		if pending || slices.ContainsFunc(k.secondaries(), (*storage.Directory).KeepsOriginals) {
			k.announce("removing")
		}
		if err := k.finish(ctx); err != nil {
			return fmt.Sprintf("node %d cannot remove Kafka's original files, and retries every minute: %v", k.node, err)
		}
		if pending {
			k.log.Info("removed Kafka's original files", "data_dir", k.dir.path)
		}
		return ""
	}
	if !present && !k.imported.Load() { // the other directories keep their originals if the metadata disk is replaced
		return ""
	}
	if present && k.warning.Load() == nil {
		k.announce("measuring")
	}
	space, err := kafkadata.OriginalSpace(ctx, k.dir.fs, k.dir.path)
	add := func(more kafkadata.Space, failure error) {
		space.Total, space.Held, err = space.Total+more.Total, space.Held+more.Held, cmp.Or(err, failure)
	}
	for _, d := range k.secondaries() {
		add(kafkadata.OriginalSpace(ctx, d.FS(), d.Path()))
	}
	if present && k.metadataDir != "" {
		add(kafkadata.OriginalSpace(ctx, k.metadataFS, k.metadataDir))
	}
	if err != nil {
		return fmt.Sprintf("node %d cannot measure Kafka's original files: %v", k.node, err)
	}
	if !present && space.Total == 0 {
		return ""
	}
	return fmt.Sprintf("node %d keeps %s of Kafka's original files, which retention cannot free, and needs %s of them only for an undo; "+
		"remove them with 'chronik-server kafka finish'", k.node, text.FormatBytes(space.Total), text.FormatBytes(space.Held))
}

// announce reports the originals during an activity that can take minutes.
func (k *kafkaOriginals) announce(activity string) {
	k.warning.Store(new(fmt.Sprintf("node %d is %s Kafka's original files", k.node, activity)))
}

func (k *kafkaOriginals) finish(ctx context.Context) error {
	if err := kafkadata.Finish(ctx, k.dir.fs, kafkadata.Dirs{Data: k.dir.path, Metadata: k.metadataDir}); err != nil {
		return err
	}
	var errs []error
	for _, d := range k.secondaries() {
		errs = append(errs, kafkadata.FinishOther(ctx, d.FS(), d.Path()))
	}
	return cmp.Or(errs...)
}

// secondaries returns the online directories other than the metadata directory.
func (k *kafkaOriginals) secondaries() []*storage.Directory {
	return slices.DeleteFunc(slices.Clone(k.set.All()), func(d *storage.Directory) bool { return d.ID() == k.dir.id || d.Err() != nil })
}

// Problems implements problem.Source.
func (k *kafkaOriginals) Problems() []problem.Problem {
	if warning := k.warning.Load(); warning != nil {
		return []problem.Problem{{Kind: problem.DiskSpace, Warning: true, Message: *warning}}
	}
	return nil
}
