package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// The model runs the protocol of replication over logs in memory: the leaderships and followers of this package, and the controller's decisions.
// Every step is drawn from the seed, so that a seed gives the same schedule in every process. Messages are lost and come late, images reach each
// broker in its own time, brokers are killed, lose power, stand still, and are cut off from each other. Records are deleted, and min.insync.replicas
// changes.

const (
	modelLag   = 10 * time.Second
	modelBatch = 3 // records that a batch has at most, and batches that a fetch brings
)

// modelBroker is a broker with its replica.
type modelBroker struct {
	id    int32
	up    bool
	boot  int   // rises when the machine loses power
	dark  bool  // it has lost power, and has not registered since
	lossy bool  // that, with write.caching
	worn  bool  // it has lost records without a sign of that, and has not been in sync since (model_disk_test.go)
	kept  bool  // its process has been in sync
	epoch int64 // with which its process has registered
	seen  int   // the image that it has, counted in modelCluster.images

	broken   bool  // its log has failed
	brokenIn int32 // the newest leader epoch in which the log was used
	report   *clusterv1.FailReplicas

	log       modelLog
	watermark int64
	copy      *modelDisk // an older state of its disk, nil if there is none

	lead        *leadership // nil while it does not lead
	leaderEpoch int32
	keptTo      int64   // the watermark at its last look: it must not fall
	shownTo     int64   // the records below it were compared with those that consumers have read
	waiting     []int64 // the ends of the writes with acks=all that the watermark has not reached

	fetch *modelFetch // the one under way, nil if there is none
	cutIn int32       // the leader epoch in which the last answer had it cut its log, -1 if that did not
}

// modelFetch is a fetch on its way to the leader, and then its answer on the way back.
type modelFetch struct {
	to int32
	FollowerFetch

	answered bool
	refused  bool
	log      LeaderLog
	batches  [][]modelRecord
}

// modelRequest is a change of the ISR on its way to the controller, and then its answer on the way back.
type modelRequest struct {
	from    int32
	command *clusterv1.AlterPartition
	answer  *clusterv1.AlterPartitionAnswer_Partition
}

type modelCluster struct {
	t       testing.TB
	seed    uint64
	rnd     *rand.Rand
	now     time.Time
	minISRs bool // min.insync.replicas changes
	deaf    bool // the controller does not hear at once that a broker is down, and does not count on it either

	topic         metadata.ID
	images        []*metadata.Image
	brokers       []*modelBroker
	requests      []*modelRequest
	cut           map[[2]int32]bool // links that carry nothing, by their ends
	controllerCut map[int32]bool

	values      int
	deleted     int64           // the greatest offset up to which records were deleted
	gone        map[int32]int64 // by leader epoch, the offset up to which clients were told that records are deleted
	committed   []modelRecord   // what consumers may have read: below any watermark that a leader ever had
	committedIn []int32         // the leader epoch in which each record was first below the watermark
	leaders     map[int32]int32 // of each epoch that has records
	elected     time.Time       // the last election
	trace       uint64
	reached     map[string]int
}

func newModel(t testing.TB, seed uint64) *modelCluster {
	m := &modelCluster{
		t: t, seed: seed, rnd: rand.New(rand.NewPCG(seed, 13)), now: time.Unix(1_000_000, 0), cut: map[[2]int32]bool{},
		controllerCut: map[int32]bool{}, leaders: map[int32]int32{}, gone: map[int32]int64{}, reached: map[string]int{}, images: []*metadata.Image{metadata.Empty()},
	}
	caching := m.rnd.IntN(3) == 0
	replicas := 1 + m.rnd.IntN(3)
	if m.rnd.IntN(2) == 0 {
		replicas = 3
	}
	m.minISRs = m.rnd.IntN(2) == 0
	m.deaf = m.rnd.IntN(3) == 0
	minISR := 1 + m.rnd.IntN(min(2, replicas))
	m.topic = metadata.ID{15: 200}
	m.decide(&clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: &clusterv1.FormCluster{ClusterId: "model", Generation: 1}}})
	m.commit([]*metadatav1.Record{metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelReplication)})
	p := &metadata.Partition{Leader: 1, Durable: replicas > 1 && m.rnd.IntN(2) == 0}
	spares := m.rnd.IntN(2)
	for id := int32(1); id <= int32(replicas+spares); id++ {
		b := &modelBroker{id: id, leaderEpoch: -1, cutIn: -1}
		m.brokers = append(m.brokers, b)
		m.start(b)
		m.unfence(b)
		if len(p.Replicas) == replicas {
			break // it has none yet
		}
		p.Replicas, p.ISR = append(p.Replicas, id), append(p.ISR, id)
		p.Directories = append(p.Directories, modelDirectory(id))
	}
	m.commit([]*metadatav1.Record{
		metadata.TopicRecord(m.topic, "model"), metadata.PartitionRecord(m.topic, p),
		metadata.ConfigRecord("model", map[string]string{"min.insync.replicas": fmt.Sprint(minISR), "write.caching": fmt.Sprint(caching)}),
	})
	return m
}

func modelDirectory(id int32) metadata.ID { return metadata.ID{0: 1, 15: byte(id)} }

// caching reports whether write.caching is on by an image.
func (m *modelCluster) caching(image int) bool {
	t := m.images[image].TopicByID(m.topic)
	return t != nil && t.Configs["write.caching"] == "true"
}

func (m *modelCluster) image() *metadata.Image         { return m.images[len(m.images)-1] }
func (m *modelCluster) partition() *metadata.Partition { return m.image().Partition(m.topic, 0) }

func (m *modelCluster) minISR(img *metadata.Image) int {
	return img.MinISR(img.TopicByID(m.topic), img.Partition(m.topic, 0))
}

func (m *modelCluster) commit(recs []*metadatav1.Record) {
	if len(recs) == 0 {
		return
	}
	img, _ := m.image().Apply(m.image().Index()+1, recs)
	m.noteElection(m.partition(), img.Partition(m.topic, 0))
	m.images = append(m.images, img)
}

// noteElection checks and counts an election, if there is one between two states of the partition.
func (m *modelCluster) noteElection(before, after *metadata.Partition) {
	if before == nil || after.Leader == before.Leader || after.Leader == metadata.NoLeader {
		return
	}
	if m.absent()[after.Leader] {
		m.fail("broker %d is elected, and the controller does not hear it", after.Leader)
	}
	m.sometimes(m.now.Sub(m.elected) < 100*time.Millisecond, "two elections within 100 ms")
	m.sometimes(len(before.ISR) == 0 && slices.Contains(before.ELR, after.Leader), "a member of the ELR is elected while the ISR is empty")
	m.elected = m.now
}

// sometimes counts a situation if it has come up.
func (m *modelCluster) sometimes(ok bool, situation string) {
	if ok {
		m.reached[situation]++
	}
}

func (m *modelCluster) decide(c *clusterv1.Command) *clusterv1.Answer {
	return m.decideWithin(controller.Limits{}, c)
}

func (m *modelCluster) decideWithin(limits controller.Limits, c *clusterv1.Command) *clusterv1.Answer {
	recs, answer := controller.Decide(m.image(), c, controller.Env{Intn: func(int) int { return 0 }, LogEnds: m.logEnds, Absent: m.absent(), Limits: limits})
	m.commit(recs)
	m.noteLosses()
	return answer
}

// start begins a broker's process: it registers, fenced.
func (m *modelCluster) start(b *modelBroker) {
	b.up, b.epoch, b.lead, b.fetch, b.leaderEpoch, b.kept = true, -1, nil, nil, -1, false
	incarnation, directory := metadata.ID{0: 2, 1: byte(b.id), 7: byte(len(m.images) >> 8), 8: byte(len(m.images))}, modelDirectory(b.id)
	answer := m.decide(&clusterv1.Command{Kind: &clusterv1.Command_RegisterBroker{RegisterBroker: &clusterv1.RegisterBroker{Request: &clusterv1.RegisterRequest{
		NodeId: b.id, Incarnation: incarnation[:], ClusterId: "model", Generation: 1, PreviousBrokerEpoch: -1, BootId: fmt.Sprint("boot", b.boot),
		Listeners: []*clusterv1.Listener{{Host: "h", Port: 1}}, Features: metadata.AnnouncedFeatures(), Directories: [][]byte{directory[:]},
	}}}})
	if answer.GetCode() != 0 {
		m.fail("broker %d cannot register: %s", b.id, answer.GetMessage())
	}
	b.epoch, b.dark, b.lossy = m.image().Broker(b.id).Epoch, false, false
	b.seen = len(m.images) - 1
	if p := m.partition(); p != nil && !slices.Contains(p.Replicas, b.id) {
		b.remove()
	} else if b.broken = b.broken && m.rnd.IntN(2) == 0; b.broken { // recovery finds it damaged
		b.brokenIn = p.LeaderEpoch
	}
	b.report = nil
	if p := m.partition(); p != nil && slices.Contains(p.ISR, b.id) && p.Leader != metadata.NoLeader && p.Leader != b.id {
		m.fail("broker %d has returned, and is in sync beside a leader without having shown it", b.id)
	}
}

func (m *modelCluster) unfence(b *modelBroker) {
	m.decide(&clusterv1.Command{Kind: &clusterv1.Command_UnfenceBroker{UnfenceBroker: &clusterv1.UnfenceBroker{BrokerId: b.id, BrokerEpoch: b.epoch}}})
}

func (m *modelCluster) fence(b *modelBroker) {
	if registered := m.image().Broker(b.id); !registered.Fenced {
		m.reached["fenced"]++
		m.decide(&clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{FenceBroker: &clusterv1.FenceBroker{BrokerId: b.id, BrokerEpoch: registered.Epoch}}})
	}
}

func (m *modelCluster) fail(format string, args ...any) {
	m.t.Helper()
	m.t.Fatalf("seed %d: %s\npartition %+v\ncommitted %v\n%s", m.seed, fmt.Sprintf(format, args...), m.partition(), m.committed, m.dump())
}

func (m *modelCluster) dump() (s string) {
	for _, b := range m.brokers {
		s += fmt.Sprintf("broker %d up=%v epoch=%d image=%d leads=%v in %d watermark=%d log %+v\n", b.id, b.up, b.epoch, b.seen, b.lead != nil, b.leaderEpoch, b.watermark, b.log)
	}
	return s
}

func (m *modelCluster) broker(id int32) *modelBroker { return m.brokers[id-1] }

func (m *modelCluster) linked(a, b int32) bool { return !m.cut[[2]int32{min(a, b), max(a, b)}] }

func (m *modelCluster) moment(b *modelBroker) *moment {
	return &moment{start: b.log.start, end: b.log.End(), synced: b.log.synced, caching: m.caching(b.seen), now: m.now, lag: modelLag, img: m.images[b.seen]}
}

// see hands a broker an image: leaderships begin, continue and end.
func (m *modelCluster) see(b *modelBroker, image int) {
	b.seen = image
	p := m.images[image].Partition(m.topic, 0)
	if p != nil {
		b.kept = b.kept || provesInSync(p, b.id)
		m.renew(b, p)
	}
	switch {
	case p == nil:
	case !slices.Contains(p.Replicas, b.id):
		if b.log.End() > 0 {
			m.reached["replicas removed"]++
		}
		b.remove()
	case b.broken:
		b.lead, b.leaderEpoch = nil, p.LeaderEpoch
	case p.Leader == b.id && p.LeaderEpoch == b.leaderEpoch && b.lead != nil:
		m.sometimes(len(p.ISR) == 1 && len(b.lead.isr) > 1 && len(b.waiting) > 0, "the ISR shrinks to the leader while a write waits")
		b.lead.follow(p, m.minISR(m.images[image]))
	case p.Leader == b.id:
		b.leaderEpoch = p.LeaderEpoch
		b.log.begin(p.LeaderEpoch, b.log.End())
		b.lead = lead(b.id, p, m.minISR(m.images[image]), b.log.End(), m.now)
		b.keptTo, b.shownTo = b.watermark, b.log.start
		b.fetch, b.waiting = nil, nil
		m.checkLeader(b, p)
	default:
		b.lead, b.leaderEpoch = nil, p.LeaderEpoch
	}
	m.advance(b)
}

// checkLeader holds a new leader against what consumers have read in earlier epochs. A broker may learn late that it was elected, when others have
// led since.
func (m *modelCluster) checkLeader(b *modelBroker, p *metadata.Partition) {
	m.reached["leaderships"]++
	n := slices.IndexFunc(m.committedIn, func(epoch int32) bool { return epoch >= p.LeaderEpoch })
	if n < 0 {
		n = len(m.committed)
	}
	m.sometimes(b.log.End() > int64(len(m.committed)), "a leader begins with records above every earlier watermark")
	if b.log.start > m.deleted {
		m.fail("the log of broker %d begins at %d, and records were deleted up to %d", b.id, b.log.start, m.deleted)
	}
	for epoch, to := range m.gone {
		if epoch < p.LeaderEpoch && b.log.start < to {
			m.fail("broker %d leads in epoch %d with records from %d on; they were deleted up to %d", b.id, p.LeaderEpoch, b.log.start, to)
		}
	}
	if start, end := b.log.start, b.log.End(); int64(n) > end || int64(n) > start && !slices.Equal(b.log.from(start)[:int64(n)-start], m.committed[start:n]) {
		m.fail("broker %d leads in epoch %d without all that was committed before", b.id, p.LeaderEpoch)
	}
}

// checkElectable holds every replica that can be elected against what clients were told, whether or not this schedule ever elects it.
func (m *modelCluster) checkElectable() {
	p, committed, gone := m.partition(), int64(len(m.committed)), int64(0)
	for _, to := range m.gone {
		gone = max(gone, to)
	}
	for _, b := range m.brokers {
		if !slices.Contains(p.ISR, b.id) && !slices.Contains(p.ELR, b.id) || b.hasLost() || b.broken {
			continue
		}
		switch {
		case b.log.End() < committed:
			m.fail("broker %d can be elected, and lacks committed records", b.id)
		case p.Durable && b.log.synced < committed:
			m.fail("broker %d has not flushed all committed records of a durable partition", b.id)
		case b.log.start < gone:
			m.fail("broker %d can be elected, and has records that were deleted up to %d", b.id, gone)
		}
	}
}

// advance moves a leader's watermark.
func (m *modelCluster) advance(b *modelBroker) {
	if b.lead == nil {
		return
	}
	if to, moves := b.lead.watermark(m.moment(b)); moves {
		b.watermark = max(b.watermark, to)
	}
	m.gone[b.leaderEpoch] = max(m.gone[b.leaderEpoch], b.lead.lowWatermark(b.log.start, m.images[b.seen]))
	if b.watermark < b.keptTo {
		m.fail("the watermark of broker %d falls from %d", b.id, b.keptTo)
	}
	b.keptTo = b.watermark
	for ; b.shownTo < b.watermark; b.shownTo++ {
		r := b.log.from(b.shownTo)[0]
		if int(b.shownTo) == len(m.committed) {
			m.committed, m.committedIn = append(m.committed, r), append(m.committedIn, b.leaderEpoch)
		}
		if m.committed[b.shownTo] != r {
			m.fail("broker %d shows another record at offset %d", b.id, b.shownTo)
		}
	}
	m.answerWrites(b)
}

// answerWrites ends the writes with acks=all that wait at a leader: they are acknowledged below its watermark, and refused when too few replicas are left.
func (m *modelCluster) answerWrites(b *modelBroker) {
	b.waiting = slices.DeleteFunc(b.waiting, func(end int64) bool { return end <= b.watermark })
	if len(b.waiting) > 0 && !b.lead.stillEnough() {
		m.reached["too few replicas after the append"]++
		b.waiting = nil
	}
}

// step is one event. Its name goes into the trace.
func (m *modelCluster) step() {
	b := m.brokers[m.rnd.IntN(len(m.brokers))]
	name := ""
	switch n := m.rnd.IntN(113); {
	case n < 20:
		name = m.produce(b)
	case n < 32:
		name = m.sync(b)
	case n < 60:
		name = m.moveFetch(b)
	case n < 68:
		for name = m.moveRequest(b); m.rnd.IntN(3) > 0; name = m.moveRequest(b) { // mostly it is answered before an image comes
		}
	case n < 79:
		name = m.deliverImage(b)
	case n < 81:
		name = m.deleteRecords(b)
	case n < 84:
		name = m.alterMinISR()
	case n < 88:
		m.now, name = m.now.Add(time.Duration(m.rnd.Int64N(int64(modelLag)))), "wait"
	case n < 92:
		name = m.crash(b)
	case n < 97:
		name = m.revive(b)
	case n < 98:
		name = m.cutOff(b)
	case n < 99:
		name = m.reassign()
	case n < 104:
		name = m.failLog(b)
	case n < 106:
		name = m.setStorage(b, []clusterv1.Storage{0, 0, clusterv1.Storage_STORAGE_SUSPECT, clusterv1.Storage_STORAGE_LOW}[m.rnd.IntN(4)])
	case n < 108:
		name = m.copyDisk(b)
	case n < 110:
		name = m.late(b)
	case n < 111:
		name = m.seesaw()
	case n < 112:
		name = []func(*modelBroker) string{m.blackout, m.deleteWhileAway}[m.rnd.IntN(2)](b)
	default:
		name = m.alter("write.caching", fmt.Sprint(!m.caching(len(m.images)-1)))
	}
	m.compareLogs()
	m.checkElectable()
	for _, n := range []int64{int64(len(name)), int64(b.id), b.log.start, b.log.End(), b.watermark, int64(len(m.images))} {
		m.trace = (m.trace ^ uint64(n)) * 0x100000001b3 // FNV
	}
}

func (m *modelCluster) produce(b *modelBroker) string {
	if !b.up || b.lead == nil {
		m.sometimes(b.up && m.leaders[b.leaderEpoch-1] == b.id, "a deposed leader refuses a write")
		return "no leader"
	}
	if other, ok := m.leaders[b.leaderEpoch]; ok && other != b.id {
		m.fail("brokers %d and %d both write in epoch %d", other, b.id, b.leaderEpoch)
	}
	m.leaders[b.leaderEpoch] = b.id
	batch := make([]modelRecord, 1+m.rnd.IntN(modelBatch))
	for i := range batch {
		m.values++
		batch[i] = modelRecord{epoch: b.leaderEpoch, value: m.values, batch: b.log.End()}
	}
	b.log.append(batch)
	if b.lead.enough() { // else it is a write with acks=1
		b.waiting = append(b.waiting, b.log.End())
	}
	m.advance(b)
	return "produce"
}

// deleteRecords deletes records at a leader, up to its watermark at the most, as Manager.DeleteRecords does.
func (m *modelCluster) deleteRecords(b *modelBroker) string {
	if !b.up || b.lead == nil || b.watermark <= b.log.start {
		return "nothing to delete"
	}
	b.log.trim(b.log.start + 1 + m.rnd.Int64N(b.watermark-b.log.start))
	m.deleted = max(m.deleted, b.log.start)
	if rest := b.log.from(b.log.start); len(rest) > 0 && rest[0].batch < b.log.start {
		m.reached["a log begins inside a batch"]++
	}
	return "delete"
}

// alterMinISR changes min.insync.replicas.
func (m *modelCluster) alterMinISR() string {
	value := fmt.Sprint(1 + m.rnd.IntN(len(m.brokers)))
	if !m.minISRs {
		return "as it was"
	}
	m.reached["changes of the min ISR"]++
	return m.alter("min.insync.replicas", value)
}

// alter changes a setting of the topic.
func (m *modelCluster) alter(name, value string) string {
	answer := m.decide(&clusterv1.Command{Kind: &clusterv1.Command_AlterConfigs{AlterConfigs: &clusterv1.AlterConfigs{Resources: []*clusterv1.AlterConfigs_Resource{{
		Type: int32(config.KindTopic), Name: "model", Changes: []*clusterv1.AlterConfigs_Change{{Name: name, Op: clusterv1.ConfigOp_CONFIG_OP_SET, Value: value}},
	}}}}})
	if answer.GetCode() != 0 || answer.GetAlterConfigs().GetResources()[0].GetCode() != 0 {
		m.fail("%s cannot be changed: %v", name, answer)
	}
	return name + "=" + value
}

func (m *modelCluster) sync(b *modelBroker) string {
	if b.up && !b.broken {
		b.log.synced = b.log.End()
		m.advance(b)
	}
	return "sync"
}

// moveFetch takes a broker's fetch a step further: it is sent, answered, or its answer is taken.
func (m *modelCluster) moveFetch(b *modelBroker) string {
	if !b.up || b.lead != nil || b.broken {
		return "no follower"
	}
	p := m.images[b.seen].Partition(m.topic, 0)
	if p != nil && !slices.Contains(p.Replicas, b.id) {
		return "no replica"
	}
	f := b.fetch
	switch {
	case f != nil && (p == nil || p.LeaderEpoch != f.LeaderEpoch || m.rnd.IntN(20) == 0): // another leader, or a lost message
		b.fetch = nil
		return "drop"
	case f == nil:
		if p == nil || p.Leader == metadata.NoLeader || p.Leader == b.id {
			return "no leader"
		}
		b.fetch = &modelFetch{to: p.Leader, FollowerFetch: FollowerFetch{
			Broker: b.id, BrokerEpoch: b.epoch, LeaderEpoch: p.LeaderEpoch,
			End: b.log.End(), Flushed: b.log.synced, Start: b.log.start, LastEpoch: lastEpoch(&b.log),
		}}
		return "fetch"
	case !f.answered:
		if m.linked(b.id, f.to) {
			m.serve(f)
		}
		return "serve"
	default:
		b.fetch = nil
		m.take(b, f)
		return "take"
	}
}

// serve is the leader's part of a fetch.
func (m *modelCluster) serve(f *modelFetch) {
	l := m.broker(f.to)
	if !l.up || l.lead == nil {
		return
	}
	f.answered = true
	if f.LeaderEpoch != l.leaderEpoch {
		f.refused = true
		return
	}
	if f.log = compare(&l.log, &f.FollowerFetch); f.log.Diverges || f.log.OutOfRange {
		m.reached["diverged"]++
		return
	}
	if l.lead.note(&f.FollowerFetch, m.moment(l)) != nil {
		f.refused = true
		return
	}
	leaving := l.lead.proposed != nil && slices.Contains(l.lead.isr, f.Broker) && !slices.Contains(l.lead.proposed, f.Broker)
	m.sometimes(leaving && f.Flushed == l.log.End(), "a follower catches up while it is being taken out of the ISR")
	before := l.watermark
	m.advance(l)
	m.sometimes(l.leaderEpoch > 0 && before < l.lead.epochStart && l.watermark > before, "a follower's fetch commits records of an earlier leader")
	f.log.Watermark = l.watermark
	if f.End == l.log.End() {
		return
	}
	rest := l.log.from(l.log.from(f.End)[0].batch)
	for range 1 + m.rnd.IntN(modelBatch) {
		n := 0
		for n < len(rest) && rest[n].batch == rest[0].batch {
			n++
		}
		if n > 0 {
			f.batches, rest = append(f.batches, rest[:n:n]), rest[n:]
		}
	}
}

// take is the follower's part of an answer.
func (m *modelCluster) take(b *modelBroker, f *modelFetch) {
	if f.refused || f.End != b.log.End() {
		return
	}
	first := int64(-1)
	if len(f.batches) > 0 {
		first = f.batches[0][0].batch
	}
	switch act, at := follow(&b.log, &f.log, first); act {
	case truncate:
		if at < b.watermark {
			m.fail("broker %d cuts its log at %d, below its watermark", b.id, at)
		}
		m.sometimes(at < b.log.End(), "a follower removes records")
		m.sometimes(b.cutIn == f.LeaderEpoch, "a follower needs a second round to find where the logs part")
		b.cutIn = f.LeaderEpoch
		if !b.log.cut(at) {
			m.fail("broker %d cuts its log at %d, inside a batch", b.id, at)
		}
	case resetLog:
		m.reached["started anew"]++
		if at < b.watermark || at > m.deleted {
			m.fail("broker %d starts anew at %d, its watermark is %d, and records were deleted up to %d", b.id, at, b.watermark, m.deleted)
		}
		b.log.anew(at)
	case takeRecords:
		b.cutIn = -1
		for _, batch := range f.batches {
			if !b.log.append(batch) {
				m.fail("broker %d gets records that do not continue its log: %v", b.id, batch)
			}
		}
	}
	var start int64
	b.watermark, start = bounds(&b.log, &f.log, b.watermark)
	b.log.trim(start)
}

// moveRequest takes a leader's request for another ISR a step further.
func (m *modelCluster) moveRequest(b *modelBroker) string {
	i := slices.IndexFunc(m.requests, func(r *modelRequest) bool { return r.from == b.id })
	if i < 0 {
		return m.request(b)
	}
	r := m.requests[i]
	if asked := r.command.Partitions[0]; !b.up || b.lead == nil || b.leaderEpoch != asked.LeaderEpoch || b.lead.partitionEpoch != asked.PartitionEpoch {
		m.requests = slices.Delete(m.requests, i, i+1) // settled by an image
		return "request is void"
	}
	if r.answer != nil && m.rnd.IntN(5) == 0 { // lost: the same request is sent again
		r.answer = nil
		return "answer is lost"
	}
	if r.answer != nil {
		if b.lead.handleResponse(r.command.Partitions[0].GetPartitionEpoch(), r.answer.GetPartitionEpoch(), int16(r.answer.GetCode())) {
			r.answer = nil
			return "asked again"
		}
		m.requests = slices.Delete(m.requests, i, i+1)
		m.advance(b)
		return "answer of the controller"
	}
	if m.controllerCut[b.id] {
		return "request waits"
	}
	var limits controller.Limits
	if m.rnd.IntN(20) == 0 {
		limits.EntryBytes = 1 // changes of other partitions have filled the entry
	}
	answer := m.decideWithin(limits, &clusterv1.Command{Kind: &clusterv1.Command_AlterPartition{AlterPartition: r.command}})
	r.answer = &clusterv1.AlterPartitionAnswer_Partition{Code: answer.GetCode()}
	if parts := answer.GetAlterPartition().GetPartitions(); len(parts) > 0 {
		r.answer = parts[0]
	}
	if r.answer.GetCode() == 0 {
		m.reached["ISR changes"]++
	}
	return "decide"
}

func (m *modelCluster) request(b *modelBroker) string {
	if !b.up || b.lead == nil {
		return "no leader"
	}
	members := b.lead.change(b.watermark, m.moment(b), false)
	if members == nil {
		return "ISR is right"
	}
	part := &clusterv1.AlterPartition_Partition{TopicId: m.topic[:], LeaderEpoch: b.leaderEpoch, PartitionEpoch: b.lead.partitionEpoch, Durable: b.lead.proposedDurable}
	for _, member := range members {
		part.Isr = append(part.Isr, &clusterv1.AlterPartition_Member{BrokerId: member.id, BrokerEpoch: member.brokerEpoch})
	}
	m.requests = append(m.requests, &modelRequest{from: b.id, command: &clusterv1.AlterPartition{
		BrokerId: b.id, BrokerEpoch: b.epoch, Partitions: []*clusterv1.AlterPartition_Partition{part},
	}})
	return "request"
}

func (m *modelCluster) deliverImage(b *modelBroker) string {
	if newest := len(m.images) - 1; b.up && b.seen < newest && !m.controllerCut[b.id] {
		m.see(b, b.seen+1+m.rnd.IntN(newest-b.seen))
	}
	return "image"
}

// crash kills a broker's process, or takes its machine's power: then what it has not synced is lost, or a part of it.
func (m *modelCluster) crash(b *modelBroker) string {
	if !b.up {
		m.fence(b) // its session ends
		return "session"
	}
	b.up, b.lead, b.fetch = false, nil, nil
	stored := m.rnd.Int64N(b.watermark + 1) // what its file has
	b.watermark = max(b.log.start, stored)
	durable := m.partition().Durable || len(m.brokers) == 1 && b.log.synced >= int64(len(m.committed))
	if m.rnd.IntN(2) == 0 || !durable && !m.spare(b) {
		return m.kill(b)
	}
	b.boot++
	b.dark, b.lossy = true, !durable
	if lost := b.log.End() - b.log.synced; lost > 0 {
		m.reached["power lost with unsynced records"]++
		b.log.losePower(b.log.End() - m.rnd.Int64N(lost+1))
		b.watermark = min(b.watermark, b.log.End())
	}
	return "power"
}

// spare reports whether a partition that is not durable survives the loss of b's unsynced records: another member of the ISR has everything, and the
// minimum ISR is such that this member can lead even if it stops before b is known to have stopped. A min ISR of two bears one replica that has
// lost records unnoticed, and no other loss beside it.
func (m *modelCluster) spare(b *modelBroker) bool {
	if slices.ContainsFunc(m.brokers, func(other *modelBroker) bool { return other.worn }) {
		return false
	}
	return !m.minISRs && m.minISR(m.image()) > 1 && slices.ContainsFunc(m.partition().ISR, func(id int32) bool { return id != b.id && !m.broker(id).hasLost() && !m.broker(id).broken })
}

// revive starts a broker that is down, and has one that is fenced unfenced.
func (m *modelCluster) revive(b *modelBroker) string {
	switch {
	case !b.up:
		m.start(b)
		return "start"
	case m.controllerCut[b.id]:
		return "cut off"
	case m.image().Broker(b.id).Fenced:
		m.unfence(b)
		return "unfence"
	}
	return "well"
}

// cutOff cuts a link or the way to the controller, or mends one. The controller fences a broker that it does not hear.
func (m *modelCluster) cutOff(b *modelBroker) string {
	if m.rnd.IntN(2) == 0 {
		m.controllerCut[b.id] = !m.controllerCut[b.id]
		if m.controllerCut[b.id] && m.rnd.IntN(2) == 0 {
			m.fence(b)
		}
		return "controller link"
	}
	other := m.brokers[m.rnd.IntN(len(m.brokers))].id
	link := [2]int32{min(b.id, other), max(b.id, other)}
	m.cut[link] = !m.cut[link]
	return "link"
}

// heal ends all faults and runs the cluster until every replica has everything.
func (m *modelCluster) heal() {
	clear(m.cut)
	clear(m.controllerCut)
	for _, b := range m.brokers {
		if !b.up {
			m.start(b)
		}
		if m.image().Broker(b.id).Fenced {
			m.unfence(b)
		}
		m.setStorage(b, 0)
	}
	written := false
	for round := range 400 {
		m.healLogs(round)
		m.compareLogs()
		for _, b := range m.brokers {
			if b.seen < len(m.images)-1 {
				m.see(b, len(m.images)-1)
			}
			m.sync(b)
			m.moveFetch(b)
			m.moveRequest(b)
			if b.lead != nil && !written {
				m.produce(b)
				written = true
			}
		}
		m.now = m.now.Add(modelLag / 50)
		if written && m.whole() {
			return
		}
	}
	m.fail("the cluster does not come to rest")
}

// whole reports whether all replicas are in sync and equal, and the partition is durable if it can be.
func (m *modelCluster) whole() bool {
	p := m.partition()
	if p.Leader == metadata.NoLeader || len(p.ISR) != len(p.Replicas) || len(p.Adding)+len(p.Removing) > 0 {
		return false
	}
	l := m.broker(p.Leader)
	for _, id := range p.Replicas {
		b := m.broker(id)
		if b.log.start < l.log.start || b.log.End() != l.log.End() || !slices.Equal(b.log.from(b.log.start), l.log.from(b.log.start)) {
			return false
		}
	}
	return l.watermark == l.log.End() && p.Durable == (len(p.Replicas) > 1 && !m.caching(len(m.images)-1))
}

// run runs a whole schedule.
func (m *modelCluster) run(steps int) {
	for range steps {
		m.step()
	}
	m.heal()
}
