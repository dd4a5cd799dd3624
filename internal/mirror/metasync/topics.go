package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// syncTopics creates the selected topics, and copies new partitions and changed properties.
func (p *pass) syncTopics(ctx context.Context) error {
	existing := p.topics(stateMirroring, statePromoting)
	configs, err := p.readConfirmedConfigs(ctx, names(p.dueConfigs(existing)), false)
	if err != nil {
		return err
	}
	listed, err := p.listTopics(ctx)
	if err != nil {
		return err
	}
	p.listed = listed
	p.agreed.topics.forget(func(name string) bool { return listed[name] == nil })
	failed := p.updateTopics(ctx, existing, listed, configs)
	p.failed = failed
	unmirrored, err := p.dropCopiedTopics(ctx, p.unmirroredTopics(listed))
	if err != nil {
		return err
	}
	missing := p.missingTopics(listed, unmirrored)
	if configs, err = p.readConfirmedConfigs(ctx, missing, false); err != nil {
		return err
	}
	var topics []*clusterv1.MirrorSourceTopic
	for _, name := range missing {
		if c := configs[name]; p.accept(name, c, failed) { // with the local defaults, the copy could lose records
			topics = append(topics, listed[name].message(name, c.initialValues(p.img.Load())))
		}
	}
	p.storeTopics(ctx, topics, failed)
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		// An unknown topic was just created or deleted on the source.
		if err := failed[name]; !errors.Is(err, kerr.UnknownTopicOrPartition) && !errors.Is(err, errChanging) {
			p.notes.add(note{kind: kindError, topic: name, message: err.Error()})
		}
	}
	p.recordFed()
	p.found(check{kind: checkTopics}, slices.Concat(p.notes.byKind[kindConflict], p.notes.byKind[kindError], p.notes.byKind[kindNotCopied])...)
	return nil
}

func names(topics []*metadata.Topic) []string {
	list := make([]string, len(topics))
	for i, t := range topics {
		list[i] = t.Name
	}
	return list
}

// dueConfigs returns the topics whose configurations this pass reads. Many topics take turns, because a configuration
// is large and rarely changes. A failed topic is always due, or the passes between its turns would count as successes.
func (p *pass) dueConfigs(topics []*metadata.Topic) []*metadata.Topic {
	first, _ := slices.BinarySearchFunc(topics, p.nextConfigs, func(t *metadata.Topic, name string) int { return strings.Compare(t.Name, name) })
	due := slices.Concat(topics[first:], topics[:first])
	if len(due) > mirror.ConfigsPerPass {
		p.nextConfigs = due[mirror.ConfigsPerPass].Name
		retried := slices.DeleteFunc(due[mirror.ConfigsPerPass:], func(t *metadata.Topic) bool { return p.failed[t.Name] == nil })
		due = append(due[:mirror.ConfigsPerPass], retried...)
	}
	return due
}

// unmirroredTopics returns the sorted names of the selected topics that lack a copy.
func (p *pass) unmirroredTopics(listed map[string]*sourceTopic) []string {
	img := p.img.Load()
	deleted := p.deletedHere(img, listed)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(listed)), func(name string) bool {
		return listed[name].internal || !p.selection.Topic(name) || deleted[name] || img.TopicByName(name).MirroredBy(p.mirror)
	})
}

// missingTopics returns the unmirrored topics that can be created, and notes the others.
func (p *pass) missingTopics(listed map[string]*sourceTopic, unmirrored []string) (missing []string) {
	img := p.img.Load()
	for _, name := range unmirrored {
		switch s, t := listed[name], img.TopicByName(name); {
		case t == nil && img.Mirror(p.name).GetClosed(): // possibly during this pass, which has waited for the source
			p.notes.add(note{kind: kindNotCopied, topic: name, message: leftOut})
		case t == nil && s.err == nil:
			missing = append(missing, name)
		case t == nil && !kerr.IsRetriable(s.err):
			p.notes.add(note{kind: kindError, topic: name, message: fmt.Sprintf("cannot describe the source's topic: %v", s.err)})
		case t != nil:
			p.notes.add(note{kind: kindConflict, topic: name, message: "a topic of this name already exists here; " + mirror.ConflictRemedy(img, p.mirror, name, s.id)})
		}
	}
	return missing
}

// updateTopics brings topics up to date, and returns the errors by topic. listed must have been read after configs,
// which may lack some topics.
func (p *pass) updateTopics(
	ctx context.Context, topics []*metadata.Topic, listed map[string]*sourceTopic, configs map[string]sourceConfig,
) (failed map[string]error) {
	failed = map[string]error{}
	var changed []*clusterv1.MirrorSourceTopic
	local := sync.OnceValue(func() map[metadata.ID][]*mirrorv1.PartitionStatus {
		partitions, _ := p.readLocal(ctx)
		return partitions
	})
	for _, t := range topics {
		s := listed[t.Name]
		if !s.feeds(t) {
			continue // its leaders stop it
		}
		var values map[string]*string
		if c, read := configs[t.Name]; read && p.accept(t.Name, c, failed) {
			values = changedValues(t, c.values)
			if t.Tiered() && c.compacted() {
				values, failed[t.Name] = changedValues(t, c.uncompactedValues()), errTieredCopy
			}
			if slices.ContainsFunc(t.Partitions, (*metadata.Partition).Truncating) { // the policy decides whether a replica empties its log
				delete(values, "cleanup.policy")
			}
		}
		compacts := strings.Contains(text(values["cleanup.policy"]), "compact") && !strings.Contains(t.Configs["cleanup.policy"], "compact")
		knownID, hasID := t.Mirror.GetSourceTopicId(), s.id != metadata.ID{}
		if (len(knownID) == 0 || !hasID) && (compacts || len(s.epochs) > len(t.Partitions)) && p.awaitsComparison(t, local()[t.ID]) {
			failed[t.Name] = errUncompared
			if compacts {
				continue
			}
			s = &sourceTopic{epochs: s.epochs[:len(t.Partitions)]} // the fetches of a compacted copy may wait for the other values
		} else if values != nil {
			delete(p.doubted, t.ID)
		}
		for _, m := range s.changes(t, values) {
			if !hasID { // a gateway can hide it, and the controller ignores the changes of what seems to be another topic
				m.SourceTopicId = knownID
			}
			changed = append(changed, m)
		}
	}
	p.storeTopics(ctx, changed, failed)
	for name := range failed {
		if c, read := configs[name]; read && c.err == nil {
			p.noteOutdated(name, listed[name], c)
		}
	}
	return failed
}

// changedValues returns the values that a topic does not have yet.
func changedValues(t *metadata.Topic, values map[string]*string) map[string]*string {
	values = maps.Clone(values)
	maps.DeleteFunc(values, func(name string, value *string) bool {
		local, set := t.Configs[name]
		return set == (value != nil) && local == text(value)
	})
	return values
}

// changes returns the updates of a copy. Properties and partitions are separate, because the controller can reject either.
func (s *sourceTopic) changes(t *metadata.Topic, values map[string]*string) (list []*clusterv1.MirrorSourceTopic) {
	gainedID := len(t.Mirror.GetSourceTopicId()) == 0 && s.id != metadata.ID{}
	if len(values) > 0 || gainedID {
		m := s.message(t.Name, values)
		m.LeaderEpochs = s.epochs[:len(t.Partitions)]
		list = append(list, m)
	}
	if len(s.epochs) > len(t.Partitions) {
		list = append(list, s.message(t.Name, nil))
	}
	return list
}

// noteOutdated adds what a copy lacks after a failed update to the findings that accept has just replaced. A failover needs
// them, because an outage of the source replaces the error.
func (p *pass) noteOutdated(name string, s *sourceTopic, c sourceConfig) {
	t, key := p.img.Load().TopicByName(name), check{checkTopicConfig, name}
	if t == nil {
		return
	}
	if len(s.epochs) > len(t.Partitions) {
		p.findings[key] = append(p.findings[key], note{kind: kindNotCopied, topic: name, message: fmt.Sprintf(
			"the copy has only %d of the source's %d partitions, and its lag omits the records of the others", len(t.Partitions), len(s.epochs))})
	}
	if outdated := slices.Sorted(maps.Keys(changedValues(t, c.values))); len(outdated) > 0 {
		p.findings[key] = append(p.findings[key], note{kind: kindNotCopied, topic: name, message: "the copy lacks the source's " + strings.Join(outdated, ", ")})
	}
}

var errUncompared = errors.New("its new partitions or its compaction wait until all partitions have been fetched again, " +
	"because a topic without an ID may have been recreated")

// awaitsComparison reports whether a partition has not been fetched since an irreversible change of the source's topic was
// first seen. Without a topic ID, only a fetch proves that it is still the copy's origin.
func (p *pass) awaitsComparison(t *metadata.Topic, local []*mirrorv1.PartitionStatus) bool {
	p.doubted[t.ID] = cmp.Or(p.doubted[t.ID], p.o.Clock.NowMillis())
	return slices.ContainsFunc(local, func(s *mirrorv1.PartitionStatus) bool { return s.GetFetchedMs() <= p.doubted[t.ID] })
}

// accept reports whether a configuration was read, and records its notes or its error.
func (p *pass) accept(topic string, c sourceConfig, failed map[string]error) bool {
	if errors.Is(c.err, errDisputed) { // a failover needs the note, because an outage of the source replaces the error
		key, n := check{checkTopicConfig, topic}, note{kind: kindNotCopied, topic: topic, message: "its configuration may be outdated: " + c.err.Error()}
		p.found(key, append(slices.DeleteFunc(p.findings[key], func(other note) bool { return other == n }), n)...)
	}
	if c.err != nil {
		failed[topic] = fmt.Errorf("cannot read the topic's configuration: %w", c.err)
		return false
	}
	img := p.img.Load()
	messages := slices.Concat(c.notes, c.tieringNotes(img, topic), mirror.AdaptValidation(c.values, img.ServesRegistry()))
	if t := img.TopicByName(topic); t != nil {
		messages = append(messages, mirror.DifferingDefaults(c.settings, p.o.DescribeTopic(t.Configs, len(t.Partitions[0].Replicas)))...)
	}
	var notes []note
	for _, message := range messages {
		notes = append(notes, note{kind: kindNotCopied, topic: topic, message: message})
	}
	p.found(check{checkTopicConfig, topic}, notes...)
	return true
}

func (p *pass) storeTopics(ctx context.Context, topics []*clusterv1.MirrorSourceTopic, failed map[string]error) {
	img, selection := p.img.Load(), p.currentSelection()
	topics = slices.DeleteFunc(slices.Clone(topics), func(t *clusterv1.MirrorSourceTopic) bool { // the operator may have acted during the pass
		if local := img.TopicByName(t.GetName()); local != nil {
			return local.Mirror.GetState() == statePaused
		}
		return !selection.Topic(t.GetName())
	})
	commands := make([]*clusterv1.Command, len(topics))
	for i, t := range topics {
		commands[i] = &clusterv1.Command{Kind: &clusterv1.Command_SyncMirrorTopic{SyncMirrorTopic: &clusterv1.SyncMirrorTopic{Mirror: p.name, Topic: t}}}
	}
	for i, err := range p.submitAll(ctx, commands) {
		if t := topics[i]; err != nil {
			failed[t.GetName()] = fmt.Errorf("cannot create or change the topic: %w", err)
		} else {
			p.log.Info("copied topic metadata", "topic", t.GetName(), "partitions", len(t.GetLeaderEpochs()), "properties", len(t.GetConfigs()))
		}
	}
}
