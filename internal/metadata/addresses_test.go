package metadata

import (
	"strings"
	"testing"
)

func TestSharedAddresses(t *testing.T) {
	broker := func(raftHost, host string, port int32) *Broker {
		return &Broker{RaftAddr: raftHost + ":5001", Listeners: []Listener{{Name: "INSIDE", Host: raftHost + ".inside", Port: port}, {Name: "OUTSIDE", Host: host, Port: port}}}
	}
	fenced := broker("b", "kafka", 9092)
	fenced.Fenced = true
	for name, tt := range map[string]struct {
		first, second *Broker
		want          string
	}{
		"different ports":         {broker("a", "kafka", 9092), broker("b", "kafka", 9093), ""},
		"a second listener":       {broker("a", "kafka", 9092), broker("b", "Kafka", 9092), "nodes 1 and 2 both advertise kafka:9092"},
		"a fenced broker":         {broker("a", "kafka", 9092), fenced, ""},
		"loopback on two hosts":   {broker("a", "localhost", 9092), broker("b", "localhost", 9092), ""},
		"loopback on one machine": {broker("127.0.0.1", "::1", 9092), broker("localhost", "::1", 9092), "nodes 1 and 2 both advertise [::1]:9092"},
	} {
		tt.first.ID, tt.second.ID = 1, 2
		d := NewDraft(Empty())
		d.Apply([]*Record{BrokerRecord(tt.first), BrokerRecord(tt.second)})
		if got, _, _ := strings.Cut(strings.Join(d.Image().SharedAddresses(), "\n"), ","); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
