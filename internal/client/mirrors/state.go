package mirrors

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// The states of a topic. Truncating and Opening are transitions of its partitions.
const (
	Truncating = "truncating"
	Mirroring  = "mirroring"
	Paused     = "paused"
	Stopped    = "stopped"
	Promoting  = "promoting"
	Opening    = "opening"
	Promoted   = "promoted"
	FailedOver = "failed-over"
)

// Mirror is the state of a mirror, as the command line and the console show it.
type Mirror struct {
	health.Mirror
	Settings             Settings   `json:"settings"`
	Topics               []Topic    `json:"topics"`
	MetadataCopied       *time.Time `json:"metadataCopied"` // when the last complete pass started; nil if unknown
	Schemas              *Schemas   `json:"schemas"`        // nil if unknown
	Notes                []Note     `json:"notes"`
	UnreachableNodes     []int32    `json:"unreachableNodes"`
	HiddenReadOnlyTopics int32      `json:"hiddenReadOnlyTopics"`
	// FormerTopics were cut over, and a failback has since given them to another mirror.
	FormerTopics []Topic `json:"formerTopics,omitempty"`
}

// Settings select what a mirror copies.
type Settings struct {
	Topics            []string `json:"topics"`
	ExcludeTopics     []string `json:"excludeTopics"`
	Groups            []string `json:"groups"`
	ExcludeGroups     []string `json:"excludeGroups"`
	ACLs              bool     `json:"acls"`
	Quotas            bool     `json:"quotas"`
	MaxBytesPerSecond int64    `json:"maxBytesPerSecond"` // of each broker; 0: no limit
}

// Topic is a mirrored topic. After its cutover, the lag is the last known one.
type Topic struct {
	Name          string    `json:"name"`
	State         string    `json:"state"`
	Since         time.Time `json:"since"`
	Reason        string    `json:"reason,omitempty"` // why it has stopped
	SourceTopicID []byte    `json:"-"`                // empty if the source has no topic IDs
	NewTopicID    bool      `json:"newTopicId"`       // the topic's ID differs from the source's
	health.MirrorLag
	AbortedTransactions int32       `json:"abortedTransactions"` // by a failover, counted in each partition
	Partitions          []Partition `json:"partitions"`
}

// In reports whether the topic is in one of the states. A truncation continues during a pause or a promotion, so a topic
// can be in two.
func (t Topic) In(states ...string) bool {
	truncating := slices.ContainsFunc(t.Partitions, func(p Partition) bool { return p.Phase == Truncating })
	return slices.Contains(states, t.State) || truncating && slices.Contains(states, Truncating)
}

// Origin is the mirror of a topic.
type Origin struct {
	Mirror          string `json:"name"`
	SourceClusterID string `json:"sourceClusterId"`
	State           string `json:"state"`
	ReadOnly        bool   `json:"readOnly"`
}

// String returns the line that describes a mirrored topic.
func (o *Origin) String() string {
	access := "writable"
	if o.ReadOnly {
		access = "read-only"
	}
	return fmt.Sprintf("mirrored from cluster %s by mirror %s: %s, %s", o.SourceClusterID, o.Mirror, o.State, access)
}

// Partition is a partition of a mirrored topic.
type Partition struct {
	Partition int32  `json:"partition"`
	Leader    int32  `json:"leader"`
	Phase     string `json:"phase"`
	Start     *int64 `json:"startOffset"`     // nil after the cutover, or if the leader does not respond
	End       *int64 `json:"endOffset"`       // of the mirrored records
	SourceEnd *int64 `json:"sourceEndOffset"` // the last known one
	health.MirrorLag
	Error               string        `json:"error,omitempty"`      // why it makes no progress
	Unaudited           bool          `json:"unaudited,omitempty"`  // its first copy may have missed tombstones
	Unreadable          string        `json:"unreadable,omitempty"` // describes copied records that are corrupt or lost
	AbortedTransactions int32         `json:"abortedTransactions"`
	Aborted             []Transaction `json:"aborted"` // the first 100
	OwnEpoch            int32         `json:"-"`       // the first leader epoch after the cutover, or 0
	// DeferredStart is the source's log start offset, if the copy still has records below it.
	DeferredStart int64 `json:"-"`
	Fetched       bool  `json:"-"` // its current leader has fetched from the source
}

// Transaction is a transaction that a failover has aborted.
type Transaction struct {
	ProducerID    int64 `json:"producerId"`
	ProducerEpoch int32 `json:"producerEpoch"`
	FirstOffset   int64 `json:"firstOffset"`
}

// OffsetsUnstored is the note of a group whose offsets a cluster has failed to store. It outlasts the error, as in a pause.
const OffsetsUnstored = "the last attempt to store its offsets here failed; after a failover, it starts at older offsets or at its auto.offset.reset"

// OtherGroupType starts the note of a group that is a share group in only one cluster. It is the text of the coordinator's error.
const OtherGroupType = "this cluster has a group of the same name and another type"

// Note is a finding of the metadata copy.
type Note struct {
	Kind    string `json:"kind"`
	Topic   string `json:"topic,omitempty"`
	Group   string `json:"group,omitempty"`
	Message string `json:"message"`
}

// String returns the note without its kind.
func (n Note) String() string {
	var subject []string
	if n.Topic != "" {
		subject = append(subject, "topic "+n.Topic)
	}
	if n.Group != "" {
		subject = append(subject, "group "+n.Group)
	}
	if len(subject) == 0 {
		return n.Message
	}
	return strings.Join(subject, ", ") + ": " + n.Message
}

// StateName returns the name of a state in output and metrics.
func StateName(s clusterv1.MirrorState) string { return enumName(s, "MIRROR_STATE_") }

// KindName returns the name of a kind of note in output and metrics.
func KindName(k mirrorv1.SyncStatus_Note_Kind) string { return enumName(k, "KIND_") }

func enumName(value fmt.Stringer, prefix string) string {
	return strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(value.String(), prefix)), "_", "-")
}

// SettingsOf converts the settings of a mirror.
func SettingsOf(m *clusterv1.Mirror) Settings {
	return Settings{
		client.NonNil(m.GetTopics()), client.NonNil(m.GetExcludeTopics()), client.NonNil(m.GetGroups()), client.NonNil(m.GetExcludeGroups()),
		m.GetAcls(), m.GetQuotas(), m.GetMaxBytesPerSecond(),
	}
}

// Of converts a description.
func Of(d *adminv1.MirrorDescription) Mirror {
	m := Mirror{
		Mirror: health.MirrorOf(d), Settings: SettingsOf(d.GetMirror()), Topics: []Topic{}, Notes: []Note{},
		UnreachableNodes: client.NonNil(d.GetUnreachableNodes()), HiddenReadOnlyTopics: d.GetHiddenReadOnly(), Schemas: schemasOf(d.GetSchemas()),
	}
	for _, t := range d.GetFormerTopics() {
		m.FormerTopics = append(m.FormerTopics, topicOf(d.GetMirror(), t))
	}
	for _, t := range d.GetTopics() {
		m.Topics = append(m.Topics, topicOf(d.GetMirror(), t))
	}
	if ms := d.GetSync().GetSyncedMs(); ms > 0 {
		m.MetadataCopied = new(time.UnixMilli(ms).UTC())
	}
	for _, n := range d.GetSync().GetNotes() {
		m.Notes = append(m.Notes, Note{KindName(n.GetKind()), n.GetTopic(), string(n.GetGroup()), string(n.GetMessage())})
	}
	return m
}

// StateOf returns the state of a topic, which is also paused while its mirror is.
func StateOf(m *clusterv1.Mirror, t *adminv1.MirroredTopic) clusterv1.MirrorState {
	state := t.GetOrigin().GetState()
	if m.GetPaused() && (state == clusterv1.MirrorState_MIRROR_STATE_MIRRORING || state == clusterv1.MirrorState_MIRROR_STATE_PROMOTING) {
		return clusterv1.MirrorState_MIRROR_STATE_PAUSED
	}
	return state
}

func topicOf(m *clusterv1.Mirror, t *adminv1.MirroredTopic) Topic {
	origin := t.GetOrigin()
	topic := Topic{
		Name: t.GetName(), State: StateName(StateOf(m, t)), Since: time.UnixMilli(origin.GetSinceMs()).UTC(), Reason: origin.GetReason(),
		SourceTopicID: origin.GetSourceTopicId(), MirrorLag: health.MirrorLagOf(t.GetPartitions()...),
	}
	topic.NewTopicID = len(origin.GetSourceTopicId()) > 0 && !bytes.Equal(origin.GetSourceTopicId(), t.GetTopicId())
	for i, p := range t.GetPartitions() {
		switch phase := p.GetState().GetPhase(); {
		case phase == clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING && topic.State == Mirroring:
			topic.State = Truncating
		case phase != clusterv1.MirrorPhase_MIRROR_PHASE_OPEN && topic.Writable():
			topic.State = Opening
		}
		topic.AbortedTransactions += p.GetState().GetAbortedCount()
		topic.Partitions = append(topic.Partitions, partitionOf(int32(i), p))
	}
	return topic
}

func partitionOf(index int32, p *adminv1.MirroredPartition) Partition {
	state, status := p.GetState(), p.GetStatus()
	partition := Partition{
		Partition: index, Leader: p.GetLeader(), Phase: enumName(state.GetPhase(), "MIRROR_PHASE_"), MirrorLag: health.MirrorLagOf(p),
		Error: status.GetError(), Unaudited: status.GetUnaudited(), Unreadable: status.GetUnreadable(), Fetched: status.GetFetchedMs() != 0,
		AbortedTransactions: state.GetAbortedCount(), Aborted: []Transaction{}, OwnEpoch: state.GetOwnEpoch(), DeferredStart: status.GetDeferredStart(),
	}
	// The progress is stored only from time to time, so an end below the copied records is outdated.
	copied := cmp.Or(state.GetPoint().GetOffset(), status.GetHighWatermark())
	if progress := state.GetProgress(); progress != nil && progress.GetSourceEnd() >= copied {
		partition.SourceEnd = new(progress.GetSourceEnd())
	}
	if status != nil {
		partition.Start, partition.End = new(status.GetLogStart()), new(status.GetHighWatermark())
		if status.GetSourceEnd() >= copied || status.GetSourceEnd() >= 0 && partition.Fetched {
			partition.SourceEnd = new(status.GetSourceEnd())
		}
	}
	switch open := state.GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_OPEN; {
	case open && state.GetPoint() != nil:
		partition.End = new(state.GetPoint().GetOffset())
	case !open && p.GetLeader() < 0:
		partition.Error = "no leader; check 'chronik-server cluster status'"
	case len(state.GetUnconfirmed()) > 0 && partition.Error == "":
		partition.Error = fmt.Sprintf("node %s has not confirmed the truncation", client.IDs(slices.Sorted(slices.Values(state.GetUnconfirmed()))))
		if state.TierLimit != nil {
			partition.Error += ", which also needs the object store; check 'chronik-server cluster status'"
		}
	case state != nil && state.TierLimit != nil && partition.Error == "":
		partition.Error = "the truncation waits for the object store; check 'chronik-server cluster status'"
	case !open && status == nil && (state.GetProgress() != nil || state.GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_SEALING):
		// A new copy has no status until its log is created, which is no error unless a cutover waits for it.
		partition.Error = "its leader does not respond, or cannot use its log; check 'chronik-server cluster status'"
	}
	for _, a := range state.GetAborted() {
		partition.Aborted = append(partition.Aborted, Transaction{a.GetProducerId(), a.GetProducerEpoch(), a.GetFirstOffset()})
	}
	return partition
}

// Writable reports whether the topic's cutover is complete.
func (t Topic) Writable() bool { return t.State == Promoted || t.State == FailedOver }

// Errors returns a line for each stopped topic, and for each cause that keeps partitions from making progress.
func Errors(topics []Topic) (lines []string) {
	affected := map[string][]string{}
	for _, t := range topics {
		if t.State == Stopped {
			lines = append(lines, fmt.Sprintf("topic %s has stopped: %s", t.Name, t.Reason))
			continue
		}
		for _, p := range t.Partitions {
			if p.Error != "" && (t.State != Paused || p.Phase == Truncating) {
				affected[p.Error] = append(affected[p.Error], fmt.Sprintf("%s-%d", t.Name, p.Partition))
			}
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(affected)) {
		lines = append(lines, client.Some(affected[cause])+": "+cause)
	}
	return lines
}

// Unreadable returns a line for each copy that has corrupt or lost records.
func Unreadable(topics []Topic) (lines []string) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.Unreadable != "" {
				lines = append(lines, fmt.Sprintf("%s-%d has unreadable records (%s), which the source cannot replace after a cutover; "+
					"see 'chronik-server cluster status'", t.Name, p.Partition, p.Unreadable))
			}
		}
	}
	return lines
}

// Healthy reports whether nothing is stopped, failing, unreadable, in conflict or written to at the source after its cutover.
func (m Mirror) Healthy() bool {
	return len(Errors(m.Topics)) == 0 && len(Unreadable(m.Topics)) == 0 &&
		!slices.ContainsFunc(m.Notes, Note.Serious) && len(m.Schemas.Failures()) == 0
}

// Unmirrored returns a note for each selected topic of the source that has no copy.
func (m Mirror) Unmirrored() (notes []Note) {
	seen := map[string]bool{"": true}
	for _, t := range m.Topics {
		seen[t.Name] = true
	}
	for _, n := range m.Notes {
		if !seen[n.Topic] && !n.Is(mirrorv1.SyncStatus_Note_KIND_DELETED) {
			seen[n.Topic], notes = true, append(notes, n)
		}
	}
	return notes
}

// Omissions returns the notes about what a cutover lacks, except whole topics. Topics with the same message share a note.
func (m Mirror) Omissions() (notes []Note) {
	mirrored, affected := map[string]bool{}, map[string][]string{}
	for _, t := range m.Topics {
		mirrored[t.Name] = true
	}
	for _, n := range m.Notes {
		switch {
		case !n.IsOmission():
		case n.Topic == "" && n.Group == "" && strings.HasSuffix(n.Message, " more are not shown"): // a warning omits the kind
			n.Message = fmt.Sprintf("the mirror has too many %q notes, so the other warnings and their counts may be incomplete: %s", n.Kind, n.Message)
			notes = append(notes, n)
		case n.Topic == "":
			notes = append(notes, n)
		case mirrored[n.Topic]:
			affected[n.Message] = append(affected[n.Message], n.Topic)
		}
	}
	for _, message := range slices.Sorted(maps.Keys(affected)) {
		notes = append(notes, Note{Kind: KindName(mirrorv1.SyncStatus_Note_KIND_NOT_COPIED), Topic: strings.Join(affected[message], ", "), Message: message})
	}
	return notes
}

// LateWrites returns the topics in which the source has records since the cutover.
func (m Mirror) LateWrites() (topics []string) {
	for _, n := range m.Notes {
		if n.Topic != "" && n.Is(mirrorv1.SyncStatus_Note_KIND_LATE_WRITES) {
			topics = append(topics, n.Topic)
		}
	}
	return topics
}

// DeletedTopics returns a note for each topic that has no copy because it was deleted here.
func (m Mirror) DeletedTopics() []Note {
	return slices.DeleteFunc(slices.Clone(m.Notes), func(n Note) bool { return n.Topic == "" || !n.Is(mirrorv1.SyncStatus_Note_KIND_DELETED) })
}

// Lacking returns those of the source's selected topics that have no copy, and were not deleted here.
func (m Mirror) Lacking(selected []*adminv1.InspectSourceResponse_Topic) (names []string) {
	mirrored := map[string]bool{}
	for _, t := range m.Topics {
		mirrored[t.Name] = true
	}
	for _, t := range selected {
		if !mirrored[t.GetName()] && !m.Deleted(t.GetName()) {
			names = append(names, t.GetName())
		}
	}
	return names
}

// OffsetsAhead returns a note for each topic whose copy may lack results of the input that groups have committed or
// that holds their offsets back, and for each group whose offsets are not the source's.
func (m Mirror) OffsetsAhead() (notes []Note) {
	for _, n := range m.Notes {
		switch {
		case n.Is(mirrorv1.SyncStatus_Note_KIND_OFFSETS_AHEAD):
			if n.Topic == "" { // the note stands for hidden or omitted topics
				n.Message = "topics that the offsets of groups have not waited for, so applications can skip input: " + n.Message
			}
			notes = append(notes, n)
		case n.Is(mirrorv1.SyncStatus_Note_KIND_OFFSETS_HELD):
			if n.Topic == "" {
				n.Message = "topics that the offsets of all groups wait for: " + n.Message
			}
			n.Message += "; groups repeat the work since then, and a newer group starts at its auto.offset.reset"
			notes = append(notes, n)
		}
	}
	return append(slices.Compact(notes), m.MovedGroups()...)
}

// MovedGroups returns a note for each group that keeps its own offsets in a cutover.
func (m Mirror) MovedGroups() (notes []Note) {
	for _, n := range m.Notes {
		switch {
		case !n.Is(mirrorv1.SyncStatus_Note_KIND_GROUP_SKIPPED):
		case n.Group == "": // the note counts the omitted groups
			n.Message = "groups that were used in this cluster, and can skip input: " + n.Message
			notes = append(notes, n)
		case strings.HasPrefix(n.Message, OtherGroupType):
			n.Message = OtherGroupType + ", so the source's offsets are not copied, and its consumers cannot join; " +
				"unless the local group is in use, delete it, and after the cutover create it with 'chronik-server group reset'"
			notes = append(notes, n)
		default:
			n.Message = "it was used in this cluster, so it lacks the source's offsets and can skip input; reset it unless you have moved its consumers here"
			notes = append(notes, n)
		}
	}
	return slices.Compact(notes)
}

// LeftoverGroups returns the groups with offsets here that the source lacks.
func (m Mirror) LeftoverGroups() (groups []string) {
	for _, n := range m.Notes {
		if n.Is(mirrorv1.SyncStatus_Note_KIND_DELETED) && strings.HasPrefix(n.Message, "the source has no offsets of the group") {
			groups = append(groups, n.Group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// AwaitsGroup reports whether a promotion waits until it has copied the offsets of a note's group.
func (m Mirror) AwaitsGroup(of Note) bool {
	return slices.ContainsFunc(m.Notes, func(n Note) bool { return n.Group == of.Group && n.Is(mirrorv1.SyncStatus_Note_KIND_PROMOTION_BLOCKED) })
}

// Deleted reports whether a topic was deleted here after its cutover, and the mirror does not copy it again.
func (m Mirror) Deleted(topic string) bool {
	return slices.ContainsFunc(m.Notes, func(n Note) bool { return n.Topic == topic && n.Is(mirrorv1.SyncStatus_Note_KIND_DELETED) })
}

// Serious reports whether records or metadata are missing from the copy because of the note's cause.
func (n Note) Serious() bool {
	return n.Is(mirrorv1.SyncStatus_Note_KIND_CONFLICT) || n.Is(mirrorv1.SyncStatus_Note_KIND_LATE_WRITES) ||
		n.Is(mirrorv1.SyncStatus_Note_KIND_ERROR) || n.Message == OffsetsUnstored
}

// IsOmission reports whether the note names something that is not copied, including the deletion of an ACL or a quota.
func (n Note) IsOmission() bool {
	if n.Is(mirrorv1.SyncStatus_Note_KIND_DELETED) {
		return n.Topic == "" && n.Group == ""
	}
	return n.Is(mirrorv1.SyncStatus_Note_KIND_NOT_COPIED) || n.Is(mirrorv1.SyncStatus_Note_KIND_MISSING_USER)
}

// Is reports whether the note is of a kind.
func (n Note) Is(kind mirrorv1.SyncStatus_Note_Kind) bool { return n.Kind == KindName(kind) }

// Only restricts the topics and notes to the named topics, unless there are none. It fails for an unknown name.
func (m Mirror) Only(names []string) (Mirror, error) {
	if len(names) == 0 {
		return m, nil
	}
	found := map[string]bool{}
	for _, name := range names {
		found[name] = m.Deleted(name)
	}
	m.Topics = slices.DeleteFunc(slices.Clone(m.Topics), func(t Topic) bool {
		_, named := found[t.Name]
		if named {
			found[t.Name] = true
		}
		return !named
	})
	m.Notes = slices.DeleteFunc(slices.Clone(m.Notes), func(n Note) bool { return n.Topic != "" && !found[n.Topic] })
	for _, name := range names {
		if !found[name] {
			return m, client.WithMessage(kerr.ResourceNotFound, fmt.Sprintf("mirror %s has no topic %q that you may describe", m.Name, name))
		}
	}
	return m, nil
}
