package kerberos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/client"
	"github.com/oiweiwei/gokrb5.fork/v9/krberror"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

func TestKDCFailover(t *testing.T) {
	for kdcs, want := range map[string]string{
		"up rejecting":     "0s <nil>",
		"rejecting up":     "0s rejected",
		"starting up":      "0s <nil>",
		"starting down":    "0s KDC_ERR_SVC_UNAVAILABLE",
		"down up":          "0s <nil>",
		"silent silent up": "2s <nil>",
		"slow down":        "3s <nil>",
		"silent down":      "10s [Root cause: Networking_Error] Networking_Error: silent",
		"down silent slow": "4s <nil>",
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			_, err := firstResponse(strings.Fields(kdcs), func(kdc string) (*ticket, error) {
				time.Sleep(map[string]time.Duration{"slow": 3 * time.Second, "silent": 10 * time.Second}[kdc])
				switch kdc {
				case "rejecting":
					return nil, errors.New("rejected")
				case "starting":
					return nil, errors.New(serviceUnavailable)
				case "down", "silent":
					return nil, krberror.NewErrorf(krberror.NetworkingError, "%s", kdc)
				}
				return &ticket{}, nil
			})
			if got := fmt.Sprint(time.Since(start), " ", err); got != want {
				t.Errorf("%s: got %s, want %s", kdcs, got, want)
			}
			time.Sleep(time.Minute) // for the slower calls
		})
	}
}

func TestKDCsInDNS(t *testing.T) {
	id := &identity{config: &krb5conf.Config{DNSLookupKDC: true}}
	for _, tt := range []struct{ tcp, udp, want string }{
		{"a.", "b.", "[a:88] <nil>"},
		{"", "b.", "[b:88] <nil>"},
		{".", ".", "[] its DNS records name none"},
		{"", "", "[] no such host"},
	} {
		addresses, err := id.locateKDCs(realm, func(_ context.Context, _, protocol, _ string) (string, []*net.SRV, error) {
			if target := map[string]string{"tcp": tt.tcp, "udp": tt.udp}[protocol]; target != "" {
				return "", []*net.SRV{{Target: target, Port: 88}}, nil
			}
			return "", nil, errors.New("no such host")
		})
		if got := fmt.Sprint(addresses, " ", err); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

func TestFailoverRemembersTheKDC(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var kdcs failover
		delay := func(result error) time.Duration {
			start := time.Now()
			_, err := kdcs.call(realm, []string{"silent", "replica"}, func(kdc string) (*ticket, error) {
				if kdc == "silent" {
					time.Sleep(10 * time.Second)
					return nil, krberror.NewErrorf(krberror.NetworkingError, "timeout")
				}
				return nil, result
			})
			if !errors.Is(err, result) {
				t.Errorf("got %v, want %v", err, result)
			}
			return time.Since(start)
		}
		got := fmt.Sprint(delay(nil), delay(nil), delay(errors.New("rejected")), delay(nil))
		if got != "1s 0s 0s 1s" {
			t.Errorf("the delays are %s", got)
		}
		time.Sleep(time.Minute) // for the slower calls
	})
}

func TestDroppedConnectionsToTheKDCAreRepeated(t *testing.T) {
	for _, tt := range []struct {
		drops, wantCalls int
		delay            time.Duration
	}{{drops: 2, wantCalls: 3}, {drops: 9, wantCalls: 3}, {drops: 2, delay: 5 * time.Second, wantCalls: 1}} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			_, err := new(failover).call(realm, []string{"only"}, func(string) (*ticket, error) {
				time.Sleep(tt.delay)
				if calls++; calls <= tt.drops {
					return nil, krberror.NewErrorf(krberror.NetworkingError, "EOF")
				}
				return &ticket{}, nil
			})
			if calls != tt.wantCalls || (err == nil) != (calls > tt.drops) {
				t.Errorf("%+v: got %v after %d calls", tt, err, calls)
			}
		})
	}
}

func TestUnreachableKDCHasAStableError(t *testing.T) {
	id := &identity{config: &krb5conf.Config{KDCs: map[string][]string{realm: {"b:88", "a:88"}}}, principal: alice, failover: &failover{}}
	_, err := id.callKDC(realm, func(*client.Client) (*ticket, error) {
		return nil, krberror.NewErrorf(krberror.NetworkingError, "failed sending AS_REQ to KDC: Attempts made with UDP (read udp "+
			"10.0.0.1:40793->10.0.0.2:88: i/o timeout) and then TCP (read tcp 10.0.0.1:51000->10.0.0.2:88: read: connection reset by peer)")
	})
	wantError(t, explainKDCError(err), "cannot reach a KDC of the realm "+realm+" at a:88, b:88: connection reset by peer; check")
}

func TestKDCProxiesAreSkipped(t *testing.T) {
	for kdcs, want := range map[string]string{
		"https://p/KdcProxy https://p:443/": "only KDC proxies, which are not supported",
		"https://p/KdcProxy a":              "called a:88",
	} {
		path := filepath.Join(t.TempDir(), "krb5.conf")
		check(t, os.WriteFile(path, []byte("[libdefaults]\ndns_lookup_kdc = false\ndns_lookup_realm = false\n[realms]\nR = {\nkdc = "+kdcs+"\n}\n"), 0o600))
		config, err := krb5conf.Load(vfs.OS{}, path)
		check(t, err)
		id := &identity{config: config, failover: &failover{}}
		_, err = id.callKDC("R", func(kdc *client.Client) (*ticket, error) {
			return nil, errors.New("called " + kdc.Config.Realms[0].KDC[0])
		})
		wantError(t, err, want)
	}
}

func TestSilentKDCDelaysOnlyOneCachedTicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var kdcs failover
		issues := func(delay time.Duration, err error) bool {
			return kdcs.tryBriefly(func() (*ticket, error) {
				time.Sleep(delay)
				return &ticket{}, err
			}) != nil
		}
		got := fmt.Sprint(issues(0, errors.New("rejected")), issues(failoverDelay, nil), issues(10*time.Second, nil), issues(0, nil))
		time.Sleep(retryInterval)
		if got != "false true false false" || !issues(0, nil) {
			t.Errorf("got %s, or no ticket after the interval", got)
		}
	})
}
