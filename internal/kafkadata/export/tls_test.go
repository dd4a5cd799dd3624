package export_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
)

func TestTLSNeedsMoreThanItsSettings(t *testing.T) {
	for protocols, want := range map[string]struct{ controller, stores bool }{
		"IN:PLAINTEXT":          {},
		"IN:SSL":                {stores: true},
		"IN:PLAINTEXT,RAFT:SSL": {controller: true, stores: true},
	} {
		cfg, err := config.Load(config.Sources{Mode: config.ByPeers, Environ: []string{
			"CHRONIK_NODE_ID=1", "CHRONIK_PEERS=1@a:9093", "CHRONIK_RAFT_ADDR=a:9093", "CHRONIK_LISTENERS=IN://a:9092",
			"CHRONIK_LISTENER_SECURITY_PROTOCOL_MAP=" + protocols, "CHRONIK_SSL_KEYSTORE_LOCATION=/tls", "CHRONIK_SSL_TRUSTSTORE_LOCATION=/ca.pem",
		}})
		check(t, err)
		findings := fmt.Sprint(export.StaticSettings(cfg, translate(t)))
		if strings.Contains(findings, "ssl.client.auth=required") != want.controller || strings.Contains(findings, "PKCS #8") != want.stores {
			t.Errorf("%s: findings %s, want %+v", protocols, findings, want)
		}
	}
}
