package metadata

import (
	"slices"
	"strconv"
	"strings"
)

// minISRConfig is the name of the setting, of a topic and of the cluster.
const minISRConfig = "min.insync.replicas"

// MinISR returns how many replicas of p must be in sync before its records are committed: min.insync.replicas of the topic, else of the
// cluster, but no more than the replicas that are not being added. Where it is not set, 2 of 3 replicas or more, else 1. A partition's leader
// takes it from the image that has the ISR, because the ELR relies on it.
func (i *Image) MinISR(t *Topic, p *Partition) int {
	replicas := 0
	for _, b := range p.Replicas {
		if !slices.Contains(p.Adding, b) {
			replicas++
		}
	}
	value, ok := t.Configs[minISRConfig]
	if !ok {
		value = i.Config(ResourceBroker, "")[minISRConfig]
	}
	n, err := strconv.Atoi(strings.TrimSpace(value))
	if err != nil { // it is not set
		n = 1
		if replicas >= 3 {
			n = 2
		}
	}
	return min(n, replicas)
}

// Target returns the replicas that p has once its reassignment, if any, has finished. The caller must not modify them.
func (p *Partition) Target() []int32 {
	if len(p.Removing) == 0 {
		return p.Replicas
	}
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return slices.Contains(p.Removing, id) })
}

// Nodes returns how many nodes can have replicas: the registered brokers, and initial voters that are about to register.
func (i *Image) Nodes() int {
	n := len(i.DataBrokers())
	for _, f := range i.InitialVoters() {
		if i.Broker(f.Node) == nil {
			n++
		}
	}
	return n
}
