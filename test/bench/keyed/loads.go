package keyed

import (
	"fmt"
	"strings"
	"time"
)

// load is the work of four idempotent producers and one consumer, or of one synchronous producer.
type load struct {
	partitions  int
	rate        int // records per second; 0 is full speed
	synchronous bool
	java        bool
	secure      bool // clients use TLS and SCRAM
}

var (
	oneAtATime = load{partitions: 1, synchronous: true}
	light      = load{partitions: 12, rate: 1000}
	typical    = load{partitions: 100, rate: 5000}
	fullSpeed  = load{partitions: 100}
	wide       = load{partitions: 1000, rate: 2000}
	secure     = load{partitions: 12, rate: 1000, secure: true}
	// The widest load runs last, because its idle partitions would cost CPU during the others.
	loads = []load{
		oneAtATime,
		{partitions: 12, rate: 300},
		light,
		{partitions: 12, rate: 1000, java: true},
		secure,
		typical,
		{partitions: 100, rate: 5000, secure: true},
		fullSpeed, wide,
	}
)

const (
	recordSize = 1024
	// The record counts are fixed, so that the disk figures of all brokers are for the same data.
	fullSpeedRecords   = 100_000
	synchronousRecords = 2000
)

func (l load) topic() string {
	if l.java {
		return "java" // its consumer keeps its position between trials
	}
	return fmt.Sprintf("p%d", l.partitions)
}

func (l load) String() string {
	switch {
	case l.synchronous:
		return "One record at a time"
	case l.rate == 0:
		return fmt.Sprintf("%d partitions, full speed", l.partitions)
	case l.java:
		return load{partitions: l.partitions, rate: l.rate}.String() + ", Java"
	case l.secure:
		return load{partitions: l.partitions, rate: l.rate}.String() + ", TLS"
	}
	return fmt.Sprintf("%d partitions, %g MB/s", l.partitions, float64(l.rate)/1000)
}

// args returns the arguments of the load tool. The duration applies to a fixed rate.
func (l load) args(duration time.Duration) []string {
	const keyed = " -mode both -producers 4 -linger 5ms -partitioner key -key-size 8"
	args := fmt.Sprintf("-no-create -idempotent -size %d -topic %s", recordSize, l.topic())
	switch {
	case l.synchronous:
		args += fmt.Sprintf(" -sync -count %d", synchronousRecords)
	case l.rate == 0:
		args += keyed + fmt.Sprintf(" -count %d -buffer-bytes %d", fullSpeedRecords, 1<<20)
	default:
		args += keyed + fmt.Sprintf(" -rate %d -warmup 1ms -duration %v", l.rate, duration)
	}
	return strings.Fields(args)
}
