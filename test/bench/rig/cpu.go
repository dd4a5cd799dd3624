package rig

import "time"

// Pids returns the running processes of the broker.
func (b *Broker) Pids() []int { return b.pids() }

// CPU returns the CPU time that all processes of the broker use while work runs.
func (b *Broker) CPU(work func() error) (time.Duration, error) {
	before, err := b.cpuSoFar()
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	after, err := b.cpuSoFar()
	return after - before, err
}

func (b *Broker) cpuSoFar() (total time.Duration, err error) {
	for _, pid := range b.pids() {
		used, err := Processor(pid)
		if err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}
