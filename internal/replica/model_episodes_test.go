package replica

import (
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Episodes are several steps in an order that single ones hardly ever come to.

// late is a leader that gets answers of the controller, but no image, while its followers are slow. In the end it may stop.
func (m *modelCluster) late(b *modelBroker) string {
	if !b.up || b.lead == nil {
		return "no leader"
	}
	m.now = m.now.Add(modelLag)
	for range 12 {
		switch m.rnd.IntN(6) {
		case 0:
			m.alterMinISR()
		case 1:
			m.produce(b)
			m.sync(b)
		default:
			m.moveRequest(b)
		}
	}
	if m.rnd.IntN(2) == 0 {
		m.crash(b)
		m.fence(b)
	}
	return "late images"
}

// seesaw hands the leadership on several times, and each leader writes before anybody has fetched. So logs get epochs of which the others know
// nothing, and one look at the last epoch does not tell where they part.
func (m *modelCluster) seesaw() string {
	for range 1 + m.rnd.IntN(4) {
		p := m.partition()
		if len(p.ISR) < 2 || len(p.Adding)+len(p.Removing) > 0 || slices.ContainsFunc(m.brokers, (*modelBroker).hasLost) {
			break
		}
		m.move(&clusterv1.AlterPartitionReassignments_Partition{Replicas: slices.Concat(p.Replicas[1:], p.Replicas[:1])})
		m.decide(&clusterv1.Command{Kind: &clusterv1.Command_ElectLeaders{ElectLeaders: &clusterv1.ElectLeaders{All: true}}})
		m.seeNewest()
		for _, b := range m.brokers {
			m.produce(b)
		}
	}
	return "seesaw"
}

// blackout ends all brokers, soon after a write has been committed, and starts them again. b is the first to go and the first to return.
func (m *modelCluster) blackout(b *modelBroker) string {
	m.commitAWrite()
	order := slices.Concat(m.brokers[b.id-1:], m.brokers[:b.id-1])
	for _, b := range order {
		if b.up {
			m.crash(b)
		}
	}
	for _, b := range order {
		m.start(b)
		m.revive(b)
	}
	return "blackout"
}

// deleteWhileAway deletes records while the follower b is fenced. It returns with all that the leader has, and more.
func (m *modelCluster) deleteWhileAway(b *modelBroker) string {
	if !b.up || b.lead != nil {
		return "no follower"
	}
	m.commitAWrite()
	m.fence(b)
	m.seeNewest()
	for _, leader := range m.brokers {
		m.deleteRecords(leader)
	}
	m.replicate(b)
	m.revive(b)
	m.seeNewest()
	m.moveFetch(b) // it is sent
	m.moveFetch(b) // and answered
	for _, leader := range m.brokers {
		m.moveRequest(leader)
		m.moveRequest(leader)
	}
	return "deletion while away"
}

// commitAWrite has the leader write, and all followers fetch.
func (m *modelCluster) commitAWrite() {
	m.seeNewest()
	for _, b := range m.brokers {
		m.produce(b)
	}
	m.replicate(nil)
}

// replicate has all brokers but one fetch twice: for what the leader has, and to tell that they have it. They flush unless writes are cached.
func (m *modelCluster) replicate(except *modelBroker) {
	const stepsOfAFetch = 3
	for range 2 * stepsOfAFetch {
		for _, b := range m.brokers {
			if b == except {
				continue
			}
			if m.moveFetch(b); !m.caching(b.seen) {
				m.sync(b)
			}
		}
	}
}

// seeNewest hands the newest image to every broker that the controller reaches.
func (m *modelCluster) seeNewest() {
	for _, b := range m.brokers {
		if b.up && !m.controllerCut[b.id] {
			m.see(b, len(m.images)-1)
		}
	}
}
