package cutover

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// DisturbedSteps is the number of steps with faults.
const DisturbedSteps = 7

// Step is a part of a drill. Run retries until it succeeds, finds a violation, or ctx ends.
type Step struct {
	Name string
	// Disturbed steps are meant to meet faults for Options.Period. The others need healthy clusters.
	Disturbed bool
	Run       func(ctx context.Context) error
}

// Options of a drill.
type Options struct {
	// Seed selects the kinds of the two cutovers. Four consecutive seeds have all combinations. In every other
	// four, the mirror catches up once before a failover.
	Seed   uint64
	Period time.Duration
	// Pace is the pause between two writes of the idempotent producer.
	Pace time.Duration
}

// Drill moves a load from one site to the other and back.
type Drill struct {
	o      Options
	rng    *rand.Rand
	mirror mirror
	movers []*mover

	load, previous *load
	// inherited are the writes of earlier loads that the source must have.
	inherited []write
	points    map[partition]int64 // of the last cutover
	trimmedTo int64

	compared, verified int // batches and writes
	lost, aborts       int // writes and transactions, by failovers
	unskipped          int // writes that a group's offset has vouched for after a failover
}

// New returns a drill that starts with its load at a. It must be closed.
func New(a, b Site, o Options) *Drill {
	a.k, b.k = a.Client(), b.Client()
	return &Drill{o: o, rng: rand.New(rand.NewPCG(o.Seed, 5)), mirror: mirror{&a, &b}}
}

// Close stops the clients.
func (d *Drill) Close() {
	for _, l := range []*load{d.load, d.previous} {
		if l != nil {
			l.stop()
		}
	}
	for _, m := range d.movers {
		m.stop()
	}
	d.mirror.source.k.Close()
	d.mirror.target.k.Close()
}

// String summarizes what was checked. It is valid after the last step.
func (d *Drill) String() string {
	summary := fmt.Sprintf("%d batches compared, %d writes verified, trimmed to offset %d; failovers lost %d writes and aborted %d transactions, "+
		"and kept the %d writes before their groups' offsets",
		d.compared, d.verified, d.trimmedTo, d.lost, d.aborts, d.unskipped)
	for _, m := range d.movers {
		summary += fmt.Sprintf("; reassignments rebuilt %d replicas at %s", m.rebuilt, m.site.Name)
	}
	return summary
}

// Steps returns the steps, which must run in order. The last one compares the sites.
func (d *Drill) Steps() []Step {
	steps := []Step{{"start the load", false, d.start}, {"create the mirror", true, d.create}}
	for round := range 2 {
		name, action := "promote", clusterv1.ChangeMirror_ACTION_PROMOTE
		if d.o.Seed>>round&1 == 1 {
			name, action = "failover", clusterv1.ChangeMirror_ACTION_FAILOVER
			if d.o.Seed>>2&1 == 0 {
				steps = append(steps, Step{"catch up", false, d.catchUp})
			}
		}
		steps = append(steps,
			Step{"mirror", true, d.watch},
			Step{name, true, func(ctx context.Context) error { return d.cutOver(ctx, action) }},
			Step{"check the " + name, false, func(ctx context.Context) error { return d.checkCutover(ctx, action) }},
			Step{"reverse", true, d.reverse})
	}
	return append(steps, Step{"finish the reassignments", false, d.finishMoves}, Step{"compare", false, d.finish})
}

func (d *Drill) start(ctx context.Context) error {
	if err := until(ctx, d.mirror.source.createTopics); err != nil {
		return err
	}
	d.load = startLoad(d.mirror.source, "load", d.o.Pace)
	d.movers = []*mover{d.startMover(d.mirror.source), d.startMover(d.mirror.target)}
	return until(ctx, d.loadIsRunning)
}

// loadIsRunning returns an error until every partition has acknowledged a write, and a transaction has committed.
func (d *Drill) loadIsRunning(context.Context) error {
	writes := d.load.acknowledged()
	for _, p := range partitions {
		if end(writes, p) == 0 {
			return fmt.Errorf("%v has acknowledged no write at %s", p, d.load.site.Name)
		}
	}
	if !slices.ContainsFunc(writes, func(w write) bool { return w.transactional && w.outcome == committed }) {
		return fmt.Errorf("no transaction has committed at %s", d.load.site.Name)
	}
	return nil
}

// awaitFaults lets some of the step's faults begin.
func (d *Drill) awaitFaults(ctx context.Context) {
	pause(ctx, time.Duration(d.rng.Int64N(int64(d.o.Period/2))))
}

func (d *Drill) create(ctx context.Context) error {
	d.awaitFaults(ctx)
	return d.mirror.create(ctx)
}

// catchUp waits until the mirror has an offset that checkNothingSkipped can judge. Under faults, few seeds get that far.
func (d *Drill) catchUp(ctx context.Context) error {
	return until(ctx, func(ctx context.Context) error {
		if !d.load.caughtUp.Load() {
			d.load.caughtUp.Store(d.mirror.caughtUp(ctx))
		}
		offset, err := d.mirror.target.committedOffset(ctx, d.load.name)
		if err == nil && offset.Metadata == "" {
			err = fmt.Errorf("the mirror has offset %d of group %s; caught up: %v", offset.At, d.load.name, d.load.caughtUp.Load())
		}
		return err
	})
}

// watch compares the sites until the period is over. It trims the source only below what the mirror has, because the
// topic would stop otherwise.
func (d *Drill) watch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.o.Period)
	defer cancel()
	for pause(ctx, d.o.Period/4) {
		if !d.load.caughtUp.Load() {
			d.load.caughtUp.Store(d.mirror.caughtUp(ctx))
		}
		for _, p := range partitions {
			attempt, cancel := context.WithTimeout(ctx, time.Second)
			l, err := d.compare(attempt, p, -1)
			if err == nil && p.topic == trimmed && l.end > l.start {
				offset := l.start + d.rng.Int64N(l.end-l.start+1)
				var offsets kadm.Offsets
				offsets.AddOffset(p.topic, p.index, offset, -1)
				d.trimmedTo = max(d.trimmedTo, offset)
				_, _ = kadm.NewClient(d.mirror.source.k).DeleteRecords(attempt, offsets)
			}
			cancel()
			if errors.As(err, new(violationError)) {
				return err
			}
		}
	}
	return nil
}

// compare checks that the mirror is a prefix of the source below an offset, or to its end with -1. It returns the mirror's log.
func (d *Drill) compare(ctx context.Context, p partition, below int64) (*log, error) {
	mirrored, err := d.mirror.target.read(ctx, p, readUncommitted)
	if err != nil {
		return nil, err
	}
	source, err := d.mirror.source.read(ctx, p, readUncommitted)
	if err != nil {
		return nil, err
	}
	if below < 0 {
		below = mirrored.end
	}
	if min(source.end, mirrored.end) < below { // a new leader's high watermark may be late
		return nil, fmt.Errorf("%v ends at offset %d in the source and at %d in the mirror, below %d", p, source.end, mirrored.end, below)
	}
	d.compared += len(mirrored.batches)
	return mirrored, checkPrefix(p, source, mirrored, below)
}

// cutOver starts the next load while the target is still read-only.
func (d *Drill) cutOver(ctx context.Context, action clusterv1.ChangeMirror_Action) error {
	d.previous, d.load = d.load, startLoad(d.mirror.target, d.load.name+"+", d.o.Pace)
	d.awaitFaults(ctx)
	if action == clusterv1.ChangeMirror_ACTION_PROMOTE {
		d.previous.stop()
	}
	points, aborts, err := d.mirror.cutOver(ctx, action)
	d.points, d.aborts = points, d.aborts+aborts
	return err
}

func (d *Drill) checkCutover(ctx context.Context, action clusterv1.ChangeMirror_Action) error {
	if err := until(ctx, d.loadIsRunning); err != nil {
		return err
	}
	d.inherited = append(d.inherited, d.previous.acknowledged()...)
	if err := d.verify(ctx, d.mirror.source, d.inherited); err != nil {
		return err
	}
	for _, p := range partitions {
		if err := until(ctx, func(ctx context.Context) error { _, err := d.compare(ctx, p, d.points[p]); return err }); err != nil {
			return err
		}
		if action == clusterv1.ChangeMirror_ACTION_PROMOTE && end(d.inherited, p) > d.points[p] {
			return violation("%v was promoted at offset %d, but the source had acknowledged up to %d", p, d.points[p], end(d.inherited, p))
		}
	}
	if action == clusterv1.ChangeMirror_ACTION_FAILOVER {
		if err := d.checkNothingSkipped(ctx); err != nil {
			return err
		}
		d.inherited = d.survivors(d.inherited)
	} else if err := until(ctx, d.checkGroup); err != nil {
		return err
	}
	writes := d.load.acknowledged()
	if i := slices.IndexFunc(writes, func(w write) bool { return w.offset < d.points[w.partition] }); i >= 0 {
		return violation("the mirror acknowledged %+v below its cutover point %d", writes[i], d.points[writes[i].partition])
	}
	return d.verify(ctx, d.mirror.target, append(writes, d.inherited...))
}

// checkNothingSkipped checks that a failover has kept the writes that preceded the commit of the group's offset.
func (d *Drill) checkNothingSkipped(ctx context.Context) error {
	var offset kadm.Offset
	err := until(ctx, func(ctx context.Context) (err error) {
		offset, err = d.mirror.target.committedOffset(ctx, d.previous.name)
		return err
	})
	if err != nil || offset.Metadata == "" {
		return err
	}
	count, err := strconv.Atoi(offset.Metadata)
	if err != nil {
		return err
	}
	results := slices.DeleteFunc(d.previous.acknowledged()[:count], func(w write) bool { return w.outcome != committed })
	if i := slices.IndexFunc(results, func(w write) bool { return w.offset >= d.points[w.partition] }); i >= 0 {
		return violation("group %s is at offset %d after the failover, but its earlier write %+v is lost", d.previous.name, offset.At, results[i])
	}
	d.unskipped += len(results)
	// The source's cleaner may have removed a record for one above the point.
	return d.verify(ctx, d.mirror.target, slices.DeleteFunc(results, func(w write) bool { return w.partition.topic == compacted }))
}

// survivors returns what is known of writes after a failover.
func (d *Drill) survivors(writes []write) (kept []write) {
	for _, w := range writes {
		// The marker, or the record for which the cleaner removed this one, may be above the point.
		if w.outcome == committed && (w.transactional || w.partition.topic == compacted) {
			w.outcome = unknown
		}
		if w.offset < d.points[w.partition] {
			kept = append(kept, w)
		}
	}
	d.lost += len(writes) - len(kept)
	return kept
}

func (d *Drill) checkGroup(ctx context.Context) error {
	theirs, sourceErr := d.mirror.source.committedOffset(ctx, d.previous.name)
	ours, err := d.mirror.target.committedOffset(ctx, d.previous.name)
	if err = errors.Join(sourceErr, err); err != nil {
		return err
	}
	if acked := d.previous.committed.Load(); ours.At < min(acked, theirs.At) { // a commit without a response may be late
		return violation("group %s is at offset %d after the promotion, but had committed %d", d.previous.name, ours.At, acked)
	}
	return nil
}

// verify waits until no transaction is open below the writes, and looks them up.
func (d *Drill) verify(ctx context.Context, site *Site, writes []write) error {
	for _, p := range partitions {
		err := until(ctx, func(ctx context.Context) error {
			l, err := site.read(ctx, p, readCommitted)
			switch {
			case err != nil:
				return err
			case l.end < end(writes, p):
				return fmt.Errorf("%v is stable up to offset %d of %d, but was acknowledged up to %d", p, l.end, l.highWatermark, end(writes, p))
			case l.start > 0 && (p.topic != trimmed || l.start > d.trimmedTo):
				return violation("%v starts at offset %d", p, l.start)
			}
			return checkWrites(p, l, writes)
		})
		if err != nil {
			return fmt.Errorf("site %s: %w", site.Name, err)
		}
	}
	d.verified += len(writes)
	return nil
}

func (d *Drill) reverse(ctx context.Context) error {
	defer d.previous.stop()
	d.mirror = mirror{d.mirror.target, d.mirror.source}
	d.awaitFaults(ctx)
	return d.mirror.reverse(ctx)
}

// finish stops the load, and waits until both sites are equal.
func (d *Drill) finish(ctx context.Context) error {
	d.load.stop()
	writes := append(d.load.acknowledged(), d.inherited...)
	for _, site := range []*Site{d.mirror.source, d.mirror.target} {
		if err := until(ctx, site.noOpenTransaction); err != nil {
			return err
		}
	}
	for _, p := range partitions {
		if err := until(ctx, func(ctx context.Context) error { return d.checkEqual(ctx, p) }); err != nil {
			return err
		}
	}
	return errors.Join(d.verify(ctx, d.mirror.source, writes), d.verify(ctx, d.mirror.target, writes))
}

func (d *Drill) checkEqual(ctx context.Context, p partition) error {
	_, describeErr := d.mirror.describe(ctx)
	_, compareErr := d.compare(ctx, p, -1)
	source, sourceErr := d.mirror.source.read(ctx, p, readCommitted)
	mirrored, err := d.mirror.target.read(ctx, p, readCommitted)
	if err = errors.Join(describeErr, compareErr, sourceErr, err); err != nil {
		return err
	}
	if mirrored.start < source.start || mirrored.end != source.end || source.end != source.highWatermark {
		return fmt.Errorf("%v: the source has offsets %d to %d, stable up to %d; the mirror has %d to %d, stable up to %d",
			p, source.start, source.highWatermark, source.end, mirrored.start, mirrored.highWatermark, mirrored.end)
	}
	if _, err := d.compare(ctx, p, source.end); err != nil {
		return err
	}
	return checkSameLiveRecords(p, source, mirrored)
}
