package metasync

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const (
	// promotionInterval is the longest pause between passes while a topic is being promoted.
	promotionInterval = time.Second
	// callTimeout bounds one request to the source or to another node, with its retries.
	callTimeout = 15 * time.Second
	// maxCommands bounds the commands in flight. The controller puts concurrent commands into one entry.
	maxCommands = 64

	stateMirroring = clusterv1.MirrorState_MIRROR_STATE_MIRRORING
	statePaused    = clusterv1.MirrorState_MIRROR_STATE_PAUSED
	stateStopped   = clusterv1.MirrorState_MIRROR_STATE_STOPPED
	statePromoting = clusterv1.MirrorState_MIRROR_STATE_PROMOTING
	statePromoted  = clusterv1.MirrorState_MIRROR_STATE_PROMOTED
)

// worker runs the passes of one mirror in one controller term.
type worker struct {
	*Syncer
	name, clusterID string
	term            uint64
	log             *slog.Logger
	stop            context.CancelFunc
	wake            chan struct{}
	published       atomic.Pointer[outcome]

	// The remaining fields belong to the worker's goroutine.
	findings    findings
	storedAt    time.Time            // when the findings were last stored
	fed         map[string][]byte    // the source's topic ID of each copy, by name
	uploaded    map[metadata.ID]bool // the copies that had tiered records in the last pass
	nextConfigs string               // the topic whose configuration is read next
	failed      map[string]error     // the topics that the last pass could not update
	promotions  map[promotionKey]*mirror.Promotion
	lateWrites  map[metadata.ID]lateWrites
	lateTopics  map[string]int64 // the offsets of the source's topics that had no copy in the failover
	users       sourceUsers
	denials     groupDenials
	loop        loopCheck
	held        *checkpoint           // the oldest one that the topics have not reached, or nil
	unstored    map[metadata.ID]ahead // replaces the image's field below metadata.LevelStandby
	restored    map[metadata.MirrorEntry]time.Time
	lastError   string

	incarnations incarnations
	leftBehind   mirror.LeftBehind

	agreed struct {
		acls   agreement[acl.Binding, bool]
		quotas agreement[metadata.MirrorEntry, mirror.Value]
		groups agreement[string, mirror.Entries]
		topics agreement[string, dynamicSettings]
	}
	// deletedOnBoth has the topics that were deleted here after their cutover, and that the source lacked in the last contact.
	deletedOnBoth map[metadata.MirrorEntry]bool

	unreplicated map[string]*unreplicated // by topic, from the last pass
	doubted      map[metadata.ID]int64    // see awaitsComparison
	localOffsets map[groupTopic]bool      // the copied offsets that the coordinators have listed
	orphaned     map[groupTopic]time.Time // since when the source has lacked copied offsets, or their last attempt to expire
	// unrelated has the topics that cannot have caused a note of a group, because every comparison that found it omitted them.
	unrelated map[note][]string
	// storeErrors are those of the last attempt to store offsets. A pass whose offsets wait for records makes no attempt.
	storeErrors []note
	// upstreamNotBefore follows a denied request for the source's mirrors.
	upstreamNotBefore time.Time
	// groupClient reads the offsets of groups. That can take seconds, during which the copier's requests must not wait behind it.
	groupClient *source.Client
}

func newWorker(s *Syncer, m *clusterv1.Mirror, term uint64, stop context.CancelFunc) *worker {
	stored := s.img.Load().MirrorFindings(m.GetName())
	w := &worker{
		Syncer: s, name: m.GetName(), clusterID: m.GetSourceClusterId(), term: term, log: s.o.Logger.With("mirror", m.GetName()),
		stop: stop, wake: make(chan struct{}, 1), restored: map[metadata.MirrorEntry]time.Time{},
		unstored: map[metadata.ID]ahead{}, doubted: map[metadata.ID]int64{}, findings: findingsOf(stored),
		deletedOnBoth: map[metadata.MirrorEntry]bool{}, incarnations: incarnationsOf(stored),
	}
	w.restoreLateWrites(stored.GetLateWrites())
	initial := &pass{worker: w, mirror: m}
	initial.noteStored()
	w.setStatus(&mirrorv1.SyncStatus{Notes: initial.notes.list()})
	return w
}

func (w *worker) run(ctx context.Context) {
	defer w.closeGroupClient()
	// A source that hangs delays the first pass, and a failover needs the notes meanwhile.
	first := &pass{worker: w, mirror: w.img.Load().Mirror(w.name)}
	first.noteLocal(ctx)
	w.setStatus(&mirrorv1.SyncStatus{Notes: first.notes.list()})
	for {
		began := w.o.Clock.NowMillis()
		p := &pass{worker: w, mirror: w.img.Load().Mirror(w.name)}
		if p.mirror == nil {
			return
		}
		p.run(ctx)
		if ctx.Err() != nil {
			return
		}
		p.publish(began)
		pause := w.o.Interval()
		if len(w.topics(statePromoting)) > 0 {
			pause = min(pause, promotionInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-time.After(pause):
		}
	}
}

// topics returns the mirror's topics that are in one of the states, sorted by name.
func (w *worker) topics(states ...clusterv1.MirrorState) (topics []*metadata.Topic) {
	for t := range w.img.Load().MirrorTopics(w.name) {
		if slices.Contains(states, t.Mirror.GetState()) {
			topics = append(topics, t)
		}
	}
	return topics
}

// submit returns the controller's answer, or its rejection as an error.
func (w *worker) submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	answer, err := w.o.Submit(ctx, cmd)
	if err != nil {
		return nil, err
	}
	return answer, metadata.AnswerError(answer)
}

// submitAll submits independent commands, and returns the error of each.
func (w *worker) submitAll(ctx context.Context, commands []*clusterv1.Command) []error {
	errs := make([]error, len(commands))
	var calls errgroup.Group
	calls.SetLimit(maxCommands)
	for i, cmd := range commands {
		calls.Go(func() error {
			_, errs[i] = w.submit(ctx, cmd)
			return nil
		})
	}
	_ = calls.Wait() // each error is in errs
	return errs
}

// pass is one comparison of a mirror with its source.
type pass struct {
	*worker
	mirror    *clusterv1.Mirror
	selection mirror.Selection
	client    *source.Client
	listed    map[string]*sourceTopic // nil until the source has listed its topics
	lagging   []obstacle              // to the offsets that this pass has read
	waits     []obstacle              // that hold back the offsets
	compared  bool                    // the offsets of all groups were compared with the source's
	omitted   []string                // the topics that this comparison has omitted
	tracked   bool                    // localOffsets was compared with the coordinators
	hung      []kgo.Broker            // see readAtBrokers
	keptInput map[metadata.ID]bool    // the copies that keep deleted records for offsets that wait
	notes     notes

	entryFailures []string       // why ACLs, quotas or group configurations are outdated
	unreadGroups  []note         // about the group configurations that promotions wait for
	checked       map[check]bool // the checks that have succeeded
}

func (p *pass) run(ctx context.Context) {
	p.trackLeftBehind()
	p.findLossesHere(ctx)
	switch {
	case p.mirror.GetPaused():
		p.blockPromotions("the mirror is paused; resume it")
		p.notePause()
	case p.img.Load().MirrorIsComplete(p.mirror):
		p.watchFormerSource(ctx)
	default:
		if err := p.copyMetadata(ctx); err != nil {
			p.notes.fail(err)
			p.blockPromotions(err.Error())
		}
	}
	p.noteLocal(ctx)
	p.storeFindings(ctx)
}

// noteLocal adds the notes that need no source.
func (p *pass) noteLocal(ctx context.Context) {
	p.noteSkipped(ctx)
	p.noteDeadLetters()
	p.noteDeletedCopies()
	p.noteDeletedUploads()
	p.noteStored()
	p.noteRestored()
}

// noteStored adds the notes that need no other node.
func (p *pass) noteStored() {
	p.noteLateWrites()
	p.noteDeletedTopics()
	p.noteAhead()
	p.noteKeptInput()
	p.noteGroupLimits()
	p.noteFindings()
}

func (p *pass) connect(ctx context.Context) (err error) {
	if p.selection, err = mirror.NewSelection(p.mirror); err != nil {
		return err
	}
	if p.client, err = p.o.Client(p.name); err != nil {
		return err
	}
	if !p.groupClient.Follows(p.client) {
		p.closeGroupClient()
		if p.groupClient, err = p.client.Dedicated(); err != nil {
			return err
		}
	}
	return p.checkSource(ctx)
}

// currentSelection includes the changes since the start of the pass, which can take seconds.
func (p *pass) currentSelection() mirror.Selection {
	if m := p.img.Load().Mirror(p.name); m != nil && m != p.mirror {
		if selection, err := mirror.NewSelection(m); err == nil {
			return selection
		}
	}
	return p.selection
}

func (w *worker) closeGroupClient() {
	if w.groupClient != nil {
		w.groupClient.Close()
		w.groupClient = nil
	}
}

// checkSource returns an error unless the client still reaches the mirror's source.
func (p *pass) checkSource(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	id, err := p.client.ClusterID(ctx)
	if err != nil {
		return err
	}
	return p.checkClusterID(id)
}

func (p *pass) checkClusterID(id string) error {
	if id != p.clusterID {
		return fmt.Errorf("the source's addresses lead to cluster %q instead of %s, so nothing is copied; check its bootstrap.servers", id, p.clusterID)
	}
	return nil
}

// copyMetadata returns an error if the source is unusable. Errors of single objects become notes.
func (p *pass) copyMetadata(ctx context.Context) error {
	if err := p.connect(ctx); err != nil {
		return err
	}
	if err := p.syncTopics(ctx); err != nil {
		return err
	}
	// Promotions come last, because nothing is copied after the last one.
	p.syncEntries(ctx)
	p.listMissingUsers(ctx)
	p.findLateWrites(ctx)
	topics := p.topics(stateMirroring, statePromoting)
	if len(topics) == 0 {
		groups := p.readGroups(ctx, nil, false)
		for _, err := range groups.errs {
			p.notes.fail(err)
		}
		p.copyGroupConfigs(ctx, groups)
		local, schemas := p.readLocal(ctx)
		p.noteSchemaConflicts(schemas)
		p.noteMissingHistory(ctx, &reading{local: local, listed: p.listed})
		return nil
	}
	deferred := p.readDeferredStarts(ctx, topics)
	r, err := p.read(ctx, topics, false)
	if err != nil {
		return err
	}
	if err := mirror.SchemaFailure(r.schemas); err != nil {
		p.notes.fail(err)
	}
	for _, err := range r.groups.errs {
		p.notes.fail(err)
	}
	for _, t := range topics {
		if err := r.groups.topicErrs[t.Name]; err != nil {
			p.notes.add(note{kind: kindError, topic: t.Name, message: err.Error()})
		}
	}
	p.noteSchemaConflicts(r.schemas)
	p.noteMissingHistory(ctx, r)
	p.noteUnreplicated(ctx, r)
	p.noteUpstream(ctx, r)
	// A group's configuration precedes its offsets, because it decides which records the group receives.
	p.copyGroupConfigs(ctx, r.groups)
	p.copyReachedOffsets(ctx, r, deferred)
	p.copyRestores(ctx, r)
	for _, n := range p.storeErrors {
		if r.groups.byID[n.group] != nil {
			p.notes.add(n)
		}
	}
	p.expireOffsets(ctx, r, p.noteDeletedOffsets(ctx, r))
	return p.promote(ctx, r)
}

// outcome is the status of a pass, with the copies that the pass has seen. It is immutable.
type outcome struct {
	status   *mirrorv1.SyncStatus
	fed      map[string][]byte
	uploaded map[metadata.ID]bool
}

func (w *worker) setStatus(status *mirrorv1.SyncStatus) {
	w.published.Store(&outcome{status, w.fed, w.uploaded})
}

// status returns the outcome of the last pass, and notes what was deleted here since. A failover needs those notes immediately,
// but the next pass first waits for the lost source. Any goroutine can call it.
func (w *worker) status() *mirrorv1.SyncStatus {
	last := w.published.Load()
	since := &pass{
		worker: &worker{Syncer: w.Syncer, name: w.name, clusterID: w.clusterID, fed: last.fed, uploaded: last.uploaded, findings: findings{}},
		mirror: w.img.Load().Mirror(w.name),
	}
	since.noteDeletedCopies()
	since.noteDeletedUploads()
	if len(since.findings) == 0 || since.mirror == nil {
		return last.status
	}
	since.noteFindings()
	status := proto.CloneOf(last.status)
	status.Notes = append(status.Notes, since.notes.list()...)
	return status
}

// publish makes the outcome of the pass visible.
func (p *pass) publish(began int64) {
	status := &mirrorv1.SyncStatus{SyncedMs: p.published.Load().status.GetSyncedMs(), Notes: p.notes.list()}
	failure := p.notes.firstError()
	if failure == "" && !p.mirror.GetPaused() {
		status.SyncedMs = began
	}
	if failure != "" {
		status.FailingSinceMs = cmp.Or(p.published.Load().status.GetFailingSinceMs(), began)
	}
	p.setStatus(status)
	switch {
	case failure != "" && p.lastError == "":
		p.log.Warn("cannot copy all metadata of the source", "error", failure)
	case failure == "" && p.lastError != "":
		p.log.Info("metadata errors of the mirror have ended")
	}
	p.lastError = failure
}
