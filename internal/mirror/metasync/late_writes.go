package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	stateFailedOver = clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER

	unwatched     = "writes to the source after the cutover cannot be detected"
	saveFromKafka = `follow "Save the records of a Kafka source" in docs/operations/failback-losses.md`
)

// lateWrites is what the source has beyond the cutover of a topic.
type lateWrites struct {
	offsets   int64
	recreated bool
	shortened bool // the source has lost records below a cutover point
	// localEnds has the ends of the mirrored records in the local logs that have lost some.
	localEnds map[int]int64
	// lowest has the lowest ends of the logs that have ended below their cutover points, even without later records.
	lowest     map[int]int64
	failedBack bool
	// irreversible is set if the source cannot run 'mirror reverse'.
	irreversible bool
}

// watchFormerSource is the pass of a mirror that has nothing left to copy.
func (p *pass) watchFormerSource(ctx context.Context) {
	watches, uncopied := len(p.watchedTopics()) > 0, p.uncopiedTopics()
	if !watches && len(uncopied) == 0 {
		return
	}
	if err := p.connect(ctx); err != nil {
		if watches && !source.Down(err) { // a source is expected to disappear after the cutover
			p.noteUnwatched("", err)
		}
		return
	}
	p.findLateWrites(ctx)
	p.forgetDeletedAtSource(ctx, uncopied)
}

// cutOverTopics returns the topics with the states of their cutovers.
func (w *worker) cutOverTopics() (topics []*metadata.Topic) {
	img := w.img.Load()
	for t := range img.CutOverTopics(w.name) {
		topics = append(topics, t.SeenFrom(img.Mirror(w.name).GetSourceClusterId()))
	}
	return topics
}

// watchedTopics returns the topics whose late writes are reported.
func (p *pass) watchedTopics() []*metadata.Topic {
	selection, err := mirror.NewSelection(p.mirror)
	return slices.DeleteFunc(p.cutOverTopics(), func(t *metadata.Topic) bool {
		// The points of a read-only topic are not known yet. An exclusion ends the alert for a topic that was failed
		// over to keep the copy, and whose name the source still uses.
		return t.ReadOnly() || t.Mirror.GetState() == stateFailedOver && err == nil && selection.Excludes(t.Name)
	})
}

// noteUnwatched reports an error that hides the late writes of a source that may be running, in one topic or in all.
func (p *pass) noteUnwatched(topic string, err error) {
	if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		p.notes.add(note{kind: kindUnwatched, topic: topic, message: fmt.Sprintf("%s: %v", unwatched, err)})
	}
}

// notePause reports that a pause hides late writes. No lag reveals that pause once all topics are cut over.
func (p *pass) notePause() {
	if len(p.watchedTopics()) > 0 {
		p.notes.add(note{kind: kindUnwatched, message: unwatched + ": the mirror is paused; resume it, or delete it if you no longer need it"})
	}
}

// findHiddenTopics returns the unlisted topics that may still exist. It requests them by name, because a listing omits denied
// topics like deleted ones.
func (p *pass) findHiddenTopics(ctx context.Context, watched []string, listed map[string]*sourceTopic) map[string]bool {
	unlisted := slices.DeleteFunc(watched, func(name string) bool { return listed[name] != nil })
	if len(unlisted) == 0 {
		return nil
	}
	named, _, err := listTopics(ctx, p.client, unlisted...)
	p.noteUnwatched("", err)
	hidden := map[string]bool{}
	for _, name := range slices.Sorted(slices.Values(unlisted)) {
		t := named[name]
		if t != nil {
			p.noteUnwatched(name, t.err)
		}
		hidden[name] = t == nil || !errors.Is(t.err, kerr.UnknownTopicOrPartition)
	}
	return hidden
}

// findLateWrites compares the topics that are cut over with the source. A topic keeps its last result while the source
// does not respond, or denies it.
func (p *pass) findLateWrites(ctx context.Context) {
	topics := p.watchedTopics()
	if len(topics) == 0 {
		return
	}
	listed, err := p.listTopics(ctx)
	if err != nil {
		p.noteUnwatched("", err)
		return
	}
	listed = availableParts(listed) // producers can still write to the partitions that have a leader
	hidden := p.findHiddenTopics(ctx, names(topics), listed)
	ends, late := p.readLateEnds(ctx, topics, listed), map[metadata.ID]lateWrites{}
	kept, keptErr := p.readKept(ctx, topics, ends)
	keptErr = cmp.Or(keptErr, p.addReverted(ctx, topics, listed, ends, kept))
	p.includeUnreplicated(ctx, topics, listed, ends)
	reversible := sync.OnceValue(func() bool { return p.sourceMayMirror(ctx) })
	failedOver, failedBack := false, false
	for _, t := range topics {
		failedOver = failedOver || t.Mirror.GetState() == stateFailedOver
		switch e := ends[t.Name]; {
		case e.err == nil:
			recreated := listed[t.Name].recreated(t)
			earlier := p.lateWrites[t.ID]
			l := lateWrites{recreated: recreated, failedBack: mirror.FailedBack(t, e.Ends), shortened: len(kept[t.Name]) > 0, localEnds: earlier.localEnds}
			for i, end := range l.localEnds {
				if there, shortened := kept[t.Name][int32(i)]; !shortened || end < there {
					kept[t.Name][int32(i)] = end
				}
			}
			l.offsets = mirror.LateWrites(t, e.Ends, recreated, kept[t.Name])
			if !recreated && !l.failedBack {
				l.lowest = earlier.lowestEnds(t, e)
			}
			if (keptErr != nil || e.partial()) && !l.failedBack {
				l.offsets, l.shortened = max(l.offsets, earlier.offsets), l.shortened || earlier.shortened
			}
			l.irreversible = l.offsets > 0 && !reversible()
			late[t.ID] = l
		case listed[t.Name] != nil:
			late[t.ID] = p.lateWrites[t.ID]
			p.noteUnwatched(t.Name, e.err)
		case hidden[t.Name]:
			late[t.ID] = p.lateWrites[t.ID]
		default: // the source has deleted the topic, so findLossesHere must not report a known loss again
			late[t.ID] = lateWrites{localEnds: p.lateWrites[t.ID].localEnds}
		}
		failedBack = failedBack || late[t.ID].failedBack
		if late[t.ID].offsets > 0 && p.lateWrites[t.ID].offsets == 0 {
			p.log.Warn("source has records after the cutover", "topic", t.Name, "offsets", late[t.ID].offsets)
		}
	}
	p.lateWrites = late
	p.noteTakenBack(ctx, topics)
	if failedOver && p.mirror.GetClosed() {
		p.findLateTopics(ctx, listed, failedBack)
	} else {
		p.lateTopics = nil
	}
}

// noteTakenBack notes the topics that accept writes at the source again after a failback. Until they are reversed here, no lag
// and no late write shows that this cluster is outdated.
func (p *pass) noteTakenBack(ctx context.Context, topics []*metadata.Topic) {
	read := sync.OnceValues(func() (Copies, error) { return p.readCopies(ctx) })
	for _, t := range topics {
		if current := p.img.Load().TopicByID(t.ID); !p.lateWrites[t.ID].failedBack || current == nil || current.Mirror.GetMirror() != p.name {
			continue
		}
		if copies, _ := read(); copies.Topics != nil && !copies.Topics[t.Name] { // nil: the source has not responded
			p.notes.add(note{kind: kindUnwatched, topic: t.Name, message: "the source has taken the topic back, and its new records are not copied; " +
				"if that is a drill, end it with 'chronik-server mirror undo' there; if the applications have moved there, protect it again with " +
				"'mirror reverse' here, or with 'mirror undo' if the source took it back from another cluster; " +
				"delete the mirror if you no longer need it"})
		}
	}
}

// findLateTopics finds the records of the selected topics that were created too late to be copied before the failover.
// After a failback, it follows only the topics that it has already reported, because applications may create others there.
func (p *pass) findLateTopics(ctx context.Context, listed map[string]*sourceTopic, failedBack bool) {
	img := p.img.Load()
	deleted := p.deletedHere(img, listed)
	var uncopied []*metadata.Topic
	for name, s := range listed {
		t := img.TopicByName(name)
		copied := t != nil && (t.MirroredBy(p.mirror) || t.ID == s.id) || deleted[name]
		if !copied && !s.internal && p.selection.Topic(name) && (!failedBack || p.lateTopics[name] > 0) {
			uncopied = append(uncopied, &metadata.Topic{Name: name})
		}
	}
	if len(uncopied) > 0 {
		copies, err := p.readCopies(ctx)
		if err != nil {
			return
		}
		uncopied = slices.DeleteFunc(uncopied, func(t *metadata.Topic) bool { return copies.Topics[t.Name] })
	}
	late, starts := map[string]int64{}, p.readOffsets(ctx, uncopied, listed, timestampEarliest)
	ends := p.readLateEnds(ctx, uncopied, listed)
	p.includeUnreplicated(ctx, uncopied, listed, ends)
	for name, e := range ends {
		late[name] = p.lateTopics[name]
		if start := starts[name]; e.err == nil && start.err == nil {
			late[name] = max(0, e.Sum()-start.Sum())
		}
		if e.partial() {
			late[name] = max(late[name], p.lateTopics[name])
		}
		if late[name] > 0 && p.lateTopics[name] == 0 {
			p.log.Warn("source has records after the cutover", "topic", name, "offsets", late[name])
		}
	}
	reported := slices.DeleteFunc(slices.Collect(maps.Keys(p.lateTopics)), func(name string) bool {
		return p.lateTopics[name] == 0 || !p.selection.Topic(name)
	})
	for name, hidden := range p.findHiddenTopics(ctx, reported, listed) {
		if hidden {
			late[name] = p.lateTopics[name]
		}
	}
	p.lateTopics = late
}

// dropEndedLateWrites forgets the late writes that changes in this cluster have ended. It needs no source.
func (p *pass) dropEndedLateWrites(watched []*metadata.Topic) {
	late := map[metadata.ID]lateWrites{}
	for _, t := range watched {
		late[t.ID] = p.lateWrites[t.ID]
	}
	p.lateWrites = late
	selection, err := mirror.NewSelection(p.mirror)
	maps.DeleteFunc(p.lateTopics, func(name string, offsets int64) bool {
		return offsets == 0 || len(watched) == 0 || !p.mirror.GetClosed() || err == nil && !selection.Topic(name)
	})
}

// storedLateWrites returns the late writes for the metadata, in a stable order.
func (w *worker) storedLateWrites() (list []*clusterv1.MirrorFindings_LateWrites) {
	for _, name := range slices.Sorted(maps.Keys(w.lateTopics)) {
		list = append(list, &clusterv1.MirrorFindings_LateWrites{
			Topic: &clusterv1.MirrorFindings_LateWrites_Uncopied{Uncopied: name}, Offsets: w.lateTopics[name],
		})
	}
	for _, t := range w.cutOverTopics() {
		if l := w.lateWrites[t.ID]; l.offsets > 0 || len(l.lowest) > 0 || len(l.localEnds) > 0 {
			list = append(list, &clusterv1.MirrorFindings_LateWrites{
				Topic:   &clusterv1.MirrorFindings_LateWrites_TopicId{TopicId: t.ID[:]},
				Offsets: l.offsets, Recreated: l.recreated, Shortened: l.shortened,
				Irreversible: l.irreversible, LowestEnds: storedEnds(l.lowest), LocalEnds: storedEnds(l.localEnds),
			})
		}
	}
	return list
}

func storedEnds(ends map[int]int64) (stored []*clusterv1.MirrorFindings_LowestEnd) {
	for _, i := range slices.Sorted(maps.Keys(ends)) {
		stored = append(stored, &clusterv1.MirrorFindings_LowestEnd{Partition: int32(i), Offset: ends[i]})
	}
	return stored
}

func restoredEnds(stored []*clusterv1.MirrorFindings_LowestEnd) map[int]int64 {
	ends := map[int]int64{}
	for _, end := range stored {
		ends[int(end.GetPartition())] = end.GetOffset()
	}
	return ends
}

// restoreLateWrites continues with the results of an earlier controller, because the source may no longer respond.
func (w *worker) restoreLateWrites(stored []*clusterv1.MirrorFindings_LateWrites) {
	w.lateWrites, w.lateTopics = map[metadata.ID]lateWrites{}, map[string]int64{}
	for _, l := range stored {
		if name := l.GetUncopied(); name != "" {
			w.lateTopics[name] = l.GetOffsets()
			continue
		}
		var id metadata.ID
		copy(id[:], l.GetTopicId())
		w.lateWrites[id] = lateWrites{
			offsets: l.GetOffsets(), recreated: l.GetRecreated(), shortened: l.GetShortened(), irreversible: l.GetIrreversible(),
			lowest: restoredEnds(l.GetLowestEnds()), localEnds: restoredEnds(l.GetLocalEnds()),
		}
	}
}

func (p *pass) noteLateWrites() {
	watched := p.watchedTopics()
	p.dropEndedLateWrites(watched)
	for _, name := range slices.Sorted(maps.Keys(p.lateTopics)) {
		remedy := "a failback does not copy it, so move its records and delete it there, end a drill with 'mirror undo', or exclude the topic"
		if p.img.Load().TopicByName(name) != nil { // a failback inherits an exclusion, and would leave this cluster's records behind
			remedy = "this cluster has a separate topic of that name, so move the source's records and delete it there, or end a drill with 'mirror undo'"
		}
		p.notes.add(note{kind: kindLateWrites, topic: name, message: fmt.Sprintf("the source has %s in this topic, which had no copy in the failover; %s",
			client.Plural(p.lateTopics[name], "offset"), remedy)})
	}
	for _, t := range watched {
		if l := p.lateWrites[t.ID]; l.offsets > 0 {
			p.notes.add(note{kind: kindLateWrites, topic: t.Name, message: l.message(t.Mirror.GetState() == stateFailedOver)})
		}
	}
}

// message returns the note of a topic that was failed over or promoted.
func (l lateWrites) message(failedOver bool) string {
	offsets := client.Plural(l.offsets, "offset")
	switch {
	case len(l.localEnds) > 0 && !l.recreated:
		remedy := "save them with 'chronik-server mirror reverse --save' there, or find them with 'mirror verify'"
		if l.irreversible {
			remedy = "start at the beginning when you " + saveFromKafka
		}
		return fmt.Sprintf("this cluster has lost copied records since the cutover, as in an unclean election, and lacks %s of the source; "+
			"keep the source, and %s", offsets, remedy)
	case !failedOver && l.shortened:
		return fmt.Sprintf("the source has lost the end of its log since the promotion, and has written %s in its place, which are not "+
			"copied; move its producers to this cluster, and find the records with 'chronik-server mirror verify'", offsets)
	case !failedOver:
		return fmt.Sprintf("the source's end offsets have risen by %d since the promotion, and those records are not copied; "+
			"move its producers to this cluster", l.offsets)
	case l.irreversible:
		return l.savingRemedy()
	case l.recreated: // possibly after a failback, so either topic may be the one in use
		return fmt.Sprintf("the source has recreated the topic, and this cluster lacks its %s; in the cluster whose topic is obsolete, "+
			"save the records with 'chronik-server mirror reverse --save', and delete the topic", offsets)
	}
	return fmt.Sprintf("the source has %s that this cluster lacks since the failover; stop its producers and run "+
		"'chronik-server mirror reverse --save' there, or end a drill with 'mirror undo'", offsets)
}

// savingRemedy is the note for a source without a failback. The operator must learn if the missing records start below the
// failover points, because no command finds them there.
func (l lateWrites) savingRemedy() string {
	lacks := fmt.Sprintf("the source has %s that this cluster lacks since the failover, and does not support a failback; ", client.Plural(l.offsets, "offset"))
	switch {
	case l.recreated:
		return lacks + "it has recreated the topic, so start at the beginning when you " + saveFromKafka
	case l.shortened:
		return lacks + "it has lost the end of its log and reused offsets, so start at the beginning when you " + saveFromKafka
	}
	return lacks + saveFromKafka + ", or end a drill with 'mirror undo'"
}
