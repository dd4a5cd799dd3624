package speed

import (
	"context"
	"crypto/tls"
	"math/rand/v2"
	"net"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// overTLS returns the workloads that also run over TLS: the floor broker has it from crypto/tls, with the same certificate and cipher.
func overTLS() (list []comparison) {
	names := []string{"produce-16k", "produce-1m", "requests", "fetch-64k", "fetch-1m", "round-trip"}
	for _, c := range comparisons {
		if !slices.Contains(names, c.name) {
			continue
		}
		c.name, c.what, c.tls, c.kfake = "tls-"+c.name, "TLS: "+c.what, true, false
		list = append(list, c)
	}
	return append(list, comparison{
		name: "tls-handshake", what: "TLS: Full handshake and ApiVersions", tls: true, floor: args("-rbuf 4096"),
		load:    args("-mode connect -producers 4 -count 2000"),
		figures: []figure{{"CPU-µs/connection", cpuPerBatch, rig.LowerIsBetter}},
	})
}

// tlsConnections is connections with TLS.
func tlsConnections(ctx context.Context, r *rig.Rig, _ int, report *rig.Report) error {
	b, err := r.Secure(ctx)
	if err != nil {
		return err
	}
	defer b.Stop()
	return idle(b, report, "TLS: ", func() (net.Conn, error) { return tls.Dial("tcp", b.Addr, &tls.Config{InsecureSkipVerify: true}) })
}

// costOfTLS compares this broker with itself.
func costOfTLS(ctx context.Context, r *rig.Rig, rounds int, report *rig.Report) error {
	var brokers []*rig.Broker
	defer func() {
		for _, b := range brokers {
			b.Stop()
		}
	}()
	for _, start := range []func(context.Context, ...string) (*rig.Broker, error){r.Chronik, r.Secure} {
		b, err := start(ctx, caching...)
		if err != nil {
			return err
		}
		brokers = append(brokers, b)
		if _, err := r.Load(ctx, b, args("-engine raw -topic fetched -partitions 4 -producers 4 -acks 1 -size 1024 -batch-bytes 16384 -count 600000")...); err != nil {
			return err
		}
	}
	for _, c := range comparisons {
		if !strings.HasPrefix(c.name, "fetch-") {
			continue
		}
		cpu := make([][]float64, len(brokers))
		for range rounds {
			for _, i := range rand.Perm(len(brokers)) {
				res, err := r.Load(ctx, brokers[i], c.load...)
				if err != nil {
					return err
				}
				cpu[i] = append(cpu[i], cpuPerWireGB(&res))
			}
		}
		report.Measure("TLS: "+c.what+", CPU relative to plaintext", rig.Ratio{Of: cpu[1], To: cpu[0], Unit: "CPU-s/GB"}.String())
	}
	return nil
}
