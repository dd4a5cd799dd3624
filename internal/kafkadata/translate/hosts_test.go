package translate

import (
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

func TestCertificatesCoverTheHostThatANodeAdvertises(t *testing.T) {
	for host, want := range map[string][]string{
		"127.0.0.1": {"127.0.0.1", "localhost"},
		"::1":       {"::1", "localhost"},
		"localhost": {"localhost"},
		"10.0.0.2":  {"10.0.0.2"},
		"fd00::2":   {"fd00::2"},
		"k2":        {"k2"},
		"k2.a.test": {"k2", "k2.a.test"},
	} {
		log := replayed(t)
		log.Image.Brokers[2] = kraft.RegisterBroker{EndPoints: []kraft.Listener{{Name: "PLAINTEXT", Host: host}}}
		if got := CertificateHosts(log, loadProperties(t, ""))[2]; !slices.Equal(got, want) {
			t.Errorf("a broker at %s has the hosts %v, want %v", host, got, want)
		}
	}
}
