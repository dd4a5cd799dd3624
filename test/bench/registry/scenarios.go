package registry

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// cpu measures the broker's CPU-seconds per GB for a new topic. The batches have the Java producer's default size.
func (b *bench) cpu(ctx context.Context, broker *rig.Broker, records int, topic, settings string, args ...string) measurement {
	return func() (float64, error) {
		result, err := b.Load(ctx, broker, append(args, "-engine", "raw", "-topic", topic, "-recreate", "-topic-configs", settings,
			"-size", strconv.Itoa(recordSize), "-batch-bytes", "16384", "-inflight", "64", "-count", strconv.Itoa(records))...)
		return result.CPUPerGB, err
	}
}

// validation compares topics on one node. They share a name, so that each round deletes the data of the previous one.
func (b *bench) validation(ctx context.Context) error {
	const ids = "confluent.value.schema.validation=true"
	ports, err := proctest.FreePorts(1)
	if err != nil {
		return err
	}
	url := fmt.Sprint("http://127.0.0.1:", ports[0])
	broker, err := b.Chronik(ctx, "registry.listeners="+url)
	if err != nil {
		return err
	}
	defer broker.Stop()
	if _, err := send(ctx, http.MethodPut, url+"/config", map[string]string{"compatibility": "NONE"}); err != nil {
		return err
	}
	var all []measurement
	for i, f := range formats {
		id, err := send(ctx, http.MethodPost, url+"/subjects/events-value/versions", map[string]string{"schemaType": f.kind, "schema": f.schema})
		if err != nil {
			return err
		}
		value, records := []string{"-value", hex.EncodeToString(f.value(id))}, b.records
		if i == 0 {
			all = append(all, b.cpu(ctx, broker, records, "events", "produce.validation=records", value...), b.cpu(ctx, broker, records, "events", ids, value...))
		}
		if f.kind == "JSON" {
			records /= 5 // it is much slower
		}
		all = append(all, b.cpu(ctx, broker, records, "events", ids+",schema.payload.validation=true", value...))
	}
	if _, err := all[0](); err != nil { // warms up the page cache
		return err
	}
	m, err := rig.Interleave(b.Rounds, all...)
	if err != nil {
		return err
	}
	b.Report.Ratio("Broker CPU, ID validation / `produce.validation=records`", rig.Ratio{Of: m[1], To: m[0], Unit: "s/GB"})
	for i, f := range formats {
		b.Report.Ratio("The same with payload validation, "+f.name, rig.Ratio{Of: m[2+i], To: m[0], Unit: "s/GB"})
	}
	return nil
}

// send returns the schema ID in the response, if there is one.
func send(ctx context.Context, method, url string, body map[string]string) (uint32, error) {
	encoded, _ := json.Marshal(body) // strings always encode
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(string(encoded)))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	var reply struct {
		ID      uint32
		Message string
	}
	if err := json.NewDecoder(resp.Body).Decode(&reply); err != nil || resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("%s %s: %s %s", method, url, resp.Status, reply.Message)
	}
	return reply.ID, nil
}

// againstBaseline reports the ratio of a measurement of both binaries. Each sample has a new node.
func (b *bench) againstBaseline(ctx context.Context, what, unit string, rounds int, measure func(*rig.Broker, time.Duration) (float64, error)) error {
	of := func(r *rig.Rig) measurement {
		return func() (float64, error) {
			began := time.Now()
			broker, err := r.Chronik(ctx)
			if err != nil {
				return 0, err
			}
			defer broker.Stop()
			return measure(broker, time.Since(began))
		}
	}
	m, err := rig.Interleave(rounds, of(b.Rig), of(b.Baseline))
	if err == nil {
		b.Report.AgainstBaseline(what, rig.Ratio{Of: m[0], To: m[1], Unit: unit})
	}
	return err
}

func (b *bench) produce(ctx context.Context) error {
	return b.againstBaseline(ctx, "Produce CPU", "s/GB", b.Rounds, func(broker *rig.Broker, _ time.Duration) (float64, error) {
		return b.cpu(ctx, broker, 2*b.records, "events", "")()
	})
}

// startup takes more samples, because each is short and noisy.
func (b *bench) startup(ctx context.Context) error {
	return b.againstBaseline(ctx, "Startup with an empty directory", "ms", 7*b.Rounds, func(_ *rig.Broker, ready time.Duration) (float64, error) {
		return ready.Seconds() * 1000, nil
	})
}

// memory lets the nodes of all rounds idle side by side.
func (b *bench) memory(ctx context.Context) error {
	var nodes [2][]*rig.Broker
	for range b.Rounds {
		for i, r := range []*rig.Rig{b.Rig, b.Baseline} {
			broker, err := r.Chronik(ctx)
			if err != nil {
				return err
			}
			defer broker.Stop()
			nodes[i] = append(nodes[i], broker)
		}
	}
	if err := rig.Sleep(ctx, b.idle); err != nil {
		return err
	}
	var mib [2][]float64
	for i := range nodes {
		for _, broker := range nodes[i] {
			resident, err := rig.Resident(broker.Pid)
			if err != nil {
				return err
			}
			mib[i] = append(mib[i], float64(resident)/(1<<20))
		}
	}
	b.Report.AgainstBaseline("Resident memory of an idle node", rig.Ratio{Of: mib[0], To: mib[1], Unit: "MiB"})
	return nil
}
