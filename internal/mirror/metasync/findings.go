package metasync

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// This file keeps the notes about what a cutover would lack. Only the source can show that, but the notes matter most
// in a failover. A source often fails in parts, so the notes of each check remain until that check succeeds again. The
// metadata has them, because the disaster may also replace the controller.

const (
	checkSchemas      = clusterv1.MirrorFindings_CHECK_SCHEMAS
	checkHistory      = clusterv1.MirrorFindings_CHECK_HISTORY
	checkTopics       = clusterv1.MirrorFindings_CHECK_TOPICS
	checkOffsets      = clusterv1.MirrorFindings_CHECK_OFFSETS
	checkGroupConfigs = clusterv1.MirrorFindings_CHECK_GROUP_CONFIGS
	checkACLs         = clusterv1.MirrorFindings_CHECK_ACLS
	checkUsers        = clusterv1.MirrorFindings_CHECK_USERS
	checkQuotas       = clusterv1.MirrorFindings_CHECK_QUOTAS
	checkTopicConfig  = clusterv1.MirrorFindings_CHECK_TOPIC_CONFIG
	checkUnreplicated = clusterv1.MirrorFindings_CHECK_UNREPLICATED
	checkKeptOffsets  = clusterv1.MirrorFindings_CHECK_KEPT_OFFSETS

	// maxFindingsBytes keeps the stored findings well below the size of a metadata entry.
	maxFindingsBytes = 256 << 10
	// rewordInterval limits the writes of findings whose numbers change in every pass.
	rewordInterval = time.Minute
)

// These findings come from changes in this cluster, which can be later than the last contact with the source.
const (
	copyDeleted    = "its copy was deleted here, so only the source has it"
	uploadsDeleted = "its tiered records were deleted here, so the copy may lack the start of the source's log; " + historyRemedy
)

// A closed mirror creates no topics, also if the operator has deleted a copy to replace it.
const (
	closedRemedy = "; to copy it, run 'chronik-server mirror resync'"
	leftOut      = "the topic is not mirrored, because the cutover of all topics has begun" + closedRemedy
)

// leavesOut reports whether a finding is about a topic that a closed mirror does not create.
func (n note) leavesOut() bool { return n.message == leftOut || n.message == copyDeleted }

// check is one comparison with the source.
type check struct {
	kind  clusterv1.MirrorFindings_Check
	topic string // set if the comparison succeeds separately for each topic
}

// findings has the notes of each check from its last success.
type findings map[check][]note

func findingsOf(stored *clusterv1.MirrorFindings) findings {
	f := findings{}
	for _, n := range stored.GetNotes() {
		c := check{kind: n.GetCheck()}
		if c.kind == checkHistory || c.kind == checkUnreplicated || c.kind == checkTopicConfig {
			c.topic = n.GetTopic()
		}
		f[c] = append(f[c], note{mirrorv1.SyncStatus_Note_Kind(n.GetKind()), n.GetTopic(), n.GetGroup(), n.GetMessage()})
	}
	return f
}

// checks returns those of topic configurations last, because their notes are the most numerous and the least important.
func (f findings) checks() []check {
	rank := func(c check) int {
		if c.kind == checkTopicConfig {
			return math.MaxInt
		}
		return int(c.kind)
	}
	return slices.SortedFunc(maps.Keys(f), func(a, b check) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.topic, b.topic)) })
}

func (f findings) message(mirror string, late []*clusterv1.MirrorFindings_LateWrites) *clusterv1.MirrorFindings {
	m, size := &clusterv1.MirrorFindings{Mirror: mirror}, 0
	for _, l := range late {
		if size+proto.Size(l) > maxFindingsBytes/2 {
			break
		}
		m.LateWrites, size = append(m.LateWrites, l), size+proto.Size(l)
	}
	for _, c := range f.checks() {
		for _, n := range f[c] {
			stored := &clusterv1.MirrorFindings_Note{
				Check: c.kind, Kind: int32(n.kind), Topic: metadata.Clip(n.topic), Group: metadata.Clip(n.group), Message: metadata.Clip(n.message),
			}
			size += proto.Size(stored)
			if size > maxFindingsBytes {
				return m
			}
			m.Notes = append(m.Notes, stored)
		}
	}
	return m
}

// found replaces the notes of a check that has succeeded.
func (p *pass) found(c check, notes ...note) {
	if p.checked == nil {
		p.checked = map[check]bool{}
	}
	p.findings[c], p.checked[c] = notes, true
}

// omissionsOf runs a step of the pass, and returns its notes about what is not copied, and about deletions that do not follow.
func (p *pass) omissionsOf(ctx context.Context, step func(context.Context) error) ([]note, error) {
	notCopied, users, deleted := len(p.notes.byKind[kindNotCopied]), len(p.notes.byKind[kindMissingUser]), len(p.notes.byKind[kindDeleted])
	err := step(ctx)
	return slices.Concat(p.notes.byKind[kindNotCopied][notCopied:], p.notes.byKind[kindMissingUser][users:], p.notes.byKind[kindDeleted][deleted:]), err
}

// runCheck keeps the omissions of a step if it succeeds.
func (p *pass) runCheck(ctx context.Context, kind clusterv1.MirrorFindings_Check, step func(context.Context) error) error {
	notes, err := p.omissionsOf(ctx, step)
	if err == nil {
		p.found(check{kind: kind}, notes...)
	}
	return err
}

// noteSchemaConflicts keeps what the registry's leader knows only in memory. The note names no subject.
func (p *pass) noteSchemaConflicts(s *mirrorv1.SchemaStatus) {
	switch {
	case len(s.GetConflicts()) > 0:
		p.found(check{kind: checkSchemas}, note{kind: kindNotCopied, message: "some schemas are not copied because of conflicts, " +
			`so their records can decode with the wrong schema; see "Resolve conflicts" in docs/operations/mirrored-schemas.md`})
	case s != nil && s.GetLagMs() >= 0:
		p.found(check{kind: checkSchemas})
	}
}

// noteDeletedCopies adds the copies that were deleted since the source last listed its topics to those without a copy.
func (p *pass) noteDeletedCopies() {
	img, c := p.img.Load(), check{kind: checkTopics}
	if p.checked[c] {
		return
	}
	for name, sourceID := range p.fed {
		if img.TopicByName(name) == nil && !img.DeletedAfterCutover(p.name, name, sourceID) {
			p.findings[c] = append(p.findings[c], note{kind: kindNotCopied, topic: name, message: copyDeleted})
		}
	}
	p.recordFed()
}

// recordFed omits the stopped topics, which the source may have deleted.
func (w *worker) recordFed() {
	w.fed = map[string][]byte{}
	for _, t := range w.topics(stateMirroring, statePromoting, statePaused) {
		w.fed[t.Name] = t.Mirror.GetSourceTopicId()
	}
}

// noteFindings drops the findings that changes in this cluster have ended, and notes the others.
func (p *pass) noteFindings() {
	img := p.img.Load()
	selection, err := mirror.NewSelection(p.mirror)
	if err != nil {
		clear(p.findings)
	}
	complete := img.MirrorIsComplete(p.mirror)
	for _, c := range p.findings.checks() {
		p.findings[c] = slices.DeleteFunc(p.findings[c], func(n note) bool { return !p.applies(img, selection, c, n) })
		if len(p.findings[c]) == 0 {
			delete(p.findings, c)
		}
		if c.kind == checkKeptOffsets { // noteSkipped adds them
			continue
		}
		if complete { // the other findings apply again if the cutover is undone
			p.noteLeftOut(img, p.findings[c])
			continue
		}
		current := p.checked[c] || c.kind == checkTopicConfig && p.listed != nil // configurations take turns
		for _, n := range p.findings[c] {
			if !current && !p.notes.seen[n] && n.message != copyDeleted && n.message != uploadsDeleted {
				n.message += " (as of the last contact with the source)"
			}
			p.notes.add(n)
		}
	}
}

// noteLeftOut notes the topics that a complete mirror no longer creates.
func (p *pass) noteLeftOut(img *metadata.Image, found []note) {
	for _, n := range found {
		switch {
		case img.TopicByName(n.topic) != nil:
		case n.message == leftOut:
			p.notes.add(n)
		case n.message == copyDeleted:
			n.message += closedRemedy
			p.notes.add(n)
		}
	}
}

func (p *pass) applies(img *metadata.Image, selection mirror.Selection, c check, n note) bool {
	switch t := img.TopicByName(n.topic); c.kind {
	case checkTopics:
		return n.topic != "" && selection.Topic(n.topic) && !t.MirroredBy(p.mirror)
	case checkSchemas:
		return selection.Schemas()
	case checkACLs:
		return p.mirror.GetAcls()
	case checkQuotas:
		return p.mirror.GetQuotas()
	case checkGroupConfigs, checkKeptOffsets:
		return n.group == "" || selection.Group(n.group)
	default:
		return n.topic == "" || t != nil && t.Mirroring()
	}
}

// storeFindings writes changed findings to the metadata. After a failure, the next pass tries again.
func (p *pass) storeFindings(ctx context.Context) {
	img := p.img.Load()
	if img.FeatureLevel(metadata.MirrorVersion) < metadata.LevelStandby {
		return
	}
	stored, current := cmp.Or(img.MirrorFindings(p.name), &clusterv1.MirrorFindings{Mirror: p.name}), p.findings.message(p.name, p.storedLateWrites())
	current.Incarnations = p.incarnations.message()
	if proto.Equal(stored, current) || time.Since(p.storedAt) < rewordInterval && maps.Equal(subjects(stored), subjects(current)) {
		return
	}
	set := &clusterv1.SetMirrorFindings{Term: p.term, Findings: current}
	_, err := p.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_SetMirrorFindings{SetMirrorFindings: set}})
	if err != nil {
		p.log.Debug("cannot store the notes of the mirror; retrying", "error", err)
		return
	}
	p.storedAt = time.Now()
}

// subjects returns the notes without the parts that can change in every pass.
func subjects(f *clusterv1.MirrorFindings) map[note]bool {
	set := map[note]bool{}
	for _, l := range f.GetLateWrites() {
		l = proto.CloneOf(l)
		l.Offsets = min(l.Offsets, 1)
		set[note{kind: kindLateWrites, message: l.String()}] = true
	}
	for _, i := range f.GetIncarnations() {
		set[note{message: i.String()}] = true
	}
	for c, notes := range findingsOf(f) {
		for _, n := range notes {
			switch c.kind {
			case checkOffsets:
				set[note{kind: n.kind}] = true
			case checkHistory, checkTopics:
				set[note{kind: n.kind, topic: n.topic}] = true
			default:
				set[n] = true
			}
		}
	}
	return set
}
