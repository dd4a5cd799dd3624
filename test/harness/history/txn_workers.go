package history

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const (
	maxCopies = 4 // per transaction
	// stuckAfter is how long a producer waits for one transaction before it exits.
	stuckAfter = 3 * txnTimeout
)

// txnProducer is one incarnation of a transactional producer. It exits at the first error, without cleanup,
// like a process that crashes.
type txnProducer struct {
	*txnWorkload
	id      string
	version int // of the transaction protocol
	proxy   *delayingProxy
	k       *kgo.Client
	exit    context.CancelFunc
	// unanswered is set when a request of version 1 got no response. That request could still arrive and hit the
	// next transaction, which version 1 permits. So the producer exits, and its successor gets a new epoch.
	unanswered atomic.Bool
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (p *txnProducer) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	switch kmsg.Key(key) {
	case kmsg.Produce, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn:
		if p.version == 1 && e2e.Err() != nil {
			p.unanswered.Store(true)
		}
	}
}

// incarnate runs one producer of a random protocol version. connect must set p.k from the given options.
func (x *txnWorkload) incarnate(ctx context.Context, id string, proxy *delayingProxy, connect func(*txnProducer, []kgo.Opt),
	work func(context.Context, *txnProducer) error,
) {
	ctx, exit := context.WithCancel(ctx)
	p := &txnProducer{txnWorkload: x, id: id, version: 1 + rand.IntN(2), proxy: proxy, exit: exit}
	opts := []kgo.Opt{
		kgo.TransactionalID(id), kgo.TransactionTimeout(txnTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.Dialer(proxy.dialer(exit)), kgo.WithHooks(p),
	}
	if p.version == 1 {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11)
		versions.SetMaxKeyVersion(kmsg.TxnOffsetCommit.Int16(), 4)
		versions.SetMaxKeyVersion(kmsg.EndTxn.Int16(), 4)
		opts = append(opts, kgo.MaxVersions(versions))
	}
	connect(p, opts)
	var closing sync.WaitGroup
	defer closing.Wait()
	defer exit()
	closing.Go(func() { // only Close interrupts a batch that is in flight
		<-ctx.Done()
		p.k.Close()
	})
	_, _, err := p.k.ProducerID(ctx)
	if err == nil {
		err = work(ctx, p)
	}
	if errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) {
		x.count(fenced)
	}
}

func (x *txnWorkload) connect(p *txnProducer, opts []kgo.Opt) { p.k = x.Clients(nil, opts...) }

// write begins a transaction and writes a copy of each input to a random output partition.
func (p *txnProducer) write(ctx context.Context, inputs []place) (txn int, err error) {
	if err := p.k.BeginTransaction(); err != nil {
		return 0, err
	}
	txn = p.history.begin(p.version, len(inputs))
	var records []*kgo.Record
	add := func(topic string, input place) {
		value := []byte(output{txn, len(records), input}.String())
		records = append(records, &kgo.Record{Topic: topic, Partition: rand.Int32N(txnPartitions), Key: value, Value: value})
	}
	for _, input := range inputs {
		add([]string{p.plain, p.compacted}[rand.IntN(2)], input)
	}
	if p.cached != "" && rand.IntN(3) == 0 {
		add(p.cached, place{})
	}
	return txn, p.k.ProduceSync(ctx, records...).FirstErr()
}

// endFunc ends the current transaction and reports whether it committed.
type endFunc func(context.Context, kgo.TransactionEndTry) (bool, error)

var errUnanswered = errors.New("a request of version 1 got no response")

// transact copies inputs in one transaction, and reports whether it committed. prepare runs before the end.
func (p *txnProducer) transact(ctx context.Context, inputs []*kgo.Record, prepare func() error, end endFunc) (bool, error) {
	if p.unanswered.Load() {
		return false, errUnanswered
	}
	defer time.AfterFunc(stuckAfter, p.exit).Stop()
	began, late := time.Now(), p.proxy.take()
	var places []place
	for _, r := range inputs {
		places = append(places, place{r.Topic, r.Partition, r.Offset})
	}
	txn, err := p.write(ctx, places)
	if err != nil {
		return false, err
	}
	for _, r := range late {
		if p.proxy.deliver(ctx, r) == nil {
			p.count(r.event)
		}
	}
	if err := prepare(); err != nil {
		return false, err
	}
	if rand.IntN(50) == 0 { // the end races with the timeout
		p.pause(ctx, time.Until(began.Add(txnTimeout+rand.N(p.pace()))))
	} else {
		p.pause(ctx, rand.N(p.pace()))
	}

	try, intent := kgo.TryCommit, committing
	if rand.IntN(5) == 0 {
		try, intent = kgo.TryAbort, aborted
	}
	p.history.set(txn, intent)
	done, err := end(ctx, try)
	switch {
	case err != nil:
		return false, err
	case done:
		p.committed(txn, began)
	default:
		p.history.set(txn, aborted)
		p.count(abort)
	}
	p.pause(ctx, rand.N(p.pace()))
	return done, nil
}

func (p *txnProducer) committed(txn int, began time.Time) {
	p.history.set(txn, committed)
	p.count(map[int]string{1: commitV1, 2: commitV2}[p.version])
	p.statsMu.Lock()
	defer p.statsMu.Unlock()
	if began.After(p.lastCommit) {
		p.lastCommit = began
	}
}

// shareID copies one input partition. It starts the next producer of the same transactional id after a few
// seconds, even if the last one still runs. Only fencing keeps them from copying an input twice.
func (x *txnWorkload) shareID(ctx context.Context, index int32) {
	id, proxy := fmt.Sprint(x.assignedInput, "-", index), &delayingProxy{dial: x.dial}
	var producers sync.WaitGroup
	defer producers.Wait()
	for ; ctx.Err() == nil; x.pause(ctx, x.pace()) {
		turn, next := context.WithTimeout(ctx, time.Second+rand.N(10*time.Second))
		producers.Go(func() {
			defer next()
			x.incarnate(ctx, id, proxy, x.connect, func(ctx context.Context, p *txnProducer) error { return p.copyPartition(ctx, index) })
		})
		<-turn.Done()
	}
}

func (p *txnProducer) copyPartition(ctx context.Context, index int32) error {
	offset, err := p.resume(ctx, index)
	if err != nil {
		return err
	}
	p.k.AddConsumePartitions(map[string]map[int32]kgo.Offset{p.assignedInput: {index: kgo.NewOffset().At(offset)}})
	end := func(ctx context.Context, try kgo.TransactionEndTry) (bool, error) {
		return bool(try), p.k.EndTransaction(ctx, try)
	}
	for ctx.Err() == nil {
		inputs := p.k.PollRecords(ctx, 1+rand.IntN(maxCopies)).Records()
		prepare := func() error { return p.sendOffset(ctx, index, inputs[len(inputs)-1].Offset+1) }
		for done := len(inputs) == 0; !done; {
			if done, err = p.transact(ctx, inputs, prepare, end); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// resume returns the committed offset of an input partition. A coordinator that has been replaced may return a
// stale offset, so the broker must first prove with a write that it is the current coordinator.
func (p *txnProducer) resume(ctx context.Context, index int32) (int64, error) {
	node, err := findCoordinator(ctx, p.k, p.assignedInput)
	if err != nil {
		return 0, err
	}
	c := offsetClient{broker: p.k.Broker(int(node)), group: p.assignedInput, topic: p.plain, topicID: p.topicIDs[p.plain]}
	if err := c.commit(ctx, 0); err != nil {
		return 0, err
	}
	for ; ; p.pause(ctx, p.pace()/4) {
		offsets, err := p.stableOffsets(ctx, c.broker, p.assignedInput, index)
		if !errors.Is(err, kerr.UnstableOffsetCommit) {
			return offsets[partition{p.assignedInput, index}], err
		}
	}
}

// stableOffsets fetches the offsets of an input topic, by default of all partitions. It returns 0 for a
// partition without a commit.
func (x *txnWorkload) stableOffsets(ctx context.Context, from kmsg.Requestor, input string, indexes ...int32) (map[partition]int64, error) {
	if indexes == nil {
		for i := range int32(txnPartitions) {
			indexes = append(indexes, i)
		}
	}
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = input
	g.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: input, TopicID: x.topicIDs[input], Partitions: indexes}}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups, req.RequireStable = append(req.Groups, g), true
	resp, err := req.RequestWith(ctx, from)
	if err == nil {
		err = kerr.ErrorForCode(resp.Groups[0].ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	offsets := map[partition]int64{}
	for _, p := range resp.Groups[0].Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			return nil, err
		}
		offsets[partition{input, p.Partition}] = max(p.Offset, 0)
	}
	return offsets, nil
}

// sendOffset adds the offset of an input partition to the transaction.
func (p *txnProducer) sendOffset(ctx context.Context, index int32, offset int64) error {
	id, epoch, err := p.k.ProducerID(ctx)
	if err != nil {
		return err
	}
	if p.version == 1 {
		add := kmsg.NewPtrAddOffsetsToTxnRequest()
		add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = p.id, id, epoch, p.assignedInput
		added, err := add.RequestWith(ctx, p.k)
		if err == nil {
			err = kerr.ErrorForCode(added.ErrorCode)
		}
		if err != nil {
			return err
		}
	}
	part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	part.Partition, part.Offset = index, offset
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = p.id, id, epoch, p.assignedInput
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: p.assignedInput, TopicID: p.topicIDs[p.assignedInput], Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{part}},
	}
	resp, err := req.RequestWith(ctx, p.k)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// joinGroup copies as a member of a consumer group. Each member has its own transactional id, so only the
// group's generation keeps two members from copying an input twice.
func (x *txnWorkload) joinGroup(ctx context.Context, member int32) {
	id, proxy := fmt.Sprint(x.groupInput, "-", member), &delayingProxy{dial: x.dial}
	var session *kgo.GroupTransactSession
	connect := func(p *txnProducer, opts []kgo.Opt) {
		template := x.Clients(nil, opts...) // Clients cannot create a session
		defer template.Close()
		var err error
		session, err = kgo.NewGroupTransactSession(append(template.Opts(), kgo.ConsumerGroup(x.groupInput), kgo.ConsumeTopics(x.groupInput),
			kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second), kgo.RebalanceTimeout(5*time.Second))...)
		if err != nil {
			panic(err) // the options are wrong
		}
		p.k = session.Client()
	}
	for ; ctx.Err() == nil; x.pause(ctx, x.pace()) {
		life, cancel := context.WithTimeout(ctx, 5*time.Second+rand.N(20*time.Second))
		x.incarnate(life, id, proxy, connect, func(ctx context.Context, p *txnProducer) (err error) {
			for err == nil && ctx.Err() == nil {
				if inputs := session.PollRecords(ctx, 1+rand.IntN(maxCopies)).Records(); len(inputs) > 0 {
					_, err = p.transact(ctx, inputs, func() error { return nil }, session.End)
				}
			}
			return err
		})
		cancel()
	}
}

// abandon leaves transactions open under ids that are never used again, so that only the timeout ends them.
func (x *txnWorkload) abandon(ctx context.Context) {
	for n := 0; ; n++ {
		if x.pause(ctx, rand.N(5*txnTimeout)); ctx.Err() != nil {
			return
		}
		id := fmt.Sprint("txn-", x.Run, "-abandoned-", n)
		x.incarnate(ctx, id, &delayingProxy{dial: x.dial}, x.connect, func(ctx context.Context, p *txnProducer) error {
			_, err := p.write(ctx, make([]place, maxCopies))
			if err == nil {
				x.count(abandoned)
			}
			return err
		})
	}
}
