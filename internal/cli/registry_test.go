package cli

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/node"
)

const registryVariable = "CHRONIK_CLIENT_SCHEMA_REGISTRY_URL"

// startRegistry starts a real node, which the script's commands then reach by default: registry NAME [PROPERTY=VALUE...].
// It sets $NAME to the host and port of the node's schema registry.
func startRegistry(ts *testscript.TestScript, _ bool, args []string) {
	properties := map[string]string{
		"data.dir": ts.MkAbs(args[0]), "listeners": "PLAINTEXT://127.0.0.1:0", "admin.addr": "127.0.0.1:0",
		"registry.listeners":          "http://127.0.0.1:0",
		"registry.request.timeout.ms": "300000", // on real time, a loaded machine can exceed the default
	}
	for _, pair := range args[1:] {
		name, value, _ := strings.Cut(pair, "=")
		properties[name] = value
	}
	sources := config.Sources{Mode: config.Standalone}
	for name, value := range properties {
		sources.Flags = append(sources.Flags, config.Setting{Name: name, Value: value, Flag: "-o"})
	}
	cfg, err := config.Load(sources)
	ts.Check(err)

	ctx, stop := context.WithCancel(context.Background())
	ready, exited := make(chan *node.Node, 1), make(chan struct{})
	go func() {
		defer close(exited)
		err = node.Run(ctx, cfg, node.Env{
			FS:     unmeteredDisk{},
			Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Ready: func(n *node.Node) { ready <- n },
		})
	}()
	ts.Defer(func() {
		stop()
		<-exited
	})
	select {
	case n := <-ready:
		scheme, _, _ := strings.Cut(properties["registry.listeners"], ":")
		kafka := n.Image().Broker(cfg.NodeID).Listeners[0]
		ts.Setenv(args[0], n.RegistryAddrs()[0])
		ts.Setenv(registryVariable, scheme+"://"+n.RegistryAddrs()[0])
		ts.Setenv("CHRONIK_BOOTSTRAP_SERVER", net.JoinHostPort(kafka.Host, strconv.Itoa(int(kafka.Port))))
	case <-exited:
		ts.Fatalf("the node did not start: %v", err)
	}
}

// disguiseAsKarapace sets $KARAPACE to a proxy of a registry that adds Karapace's health check: karapace HOST:PORT.
func disguiseAsKarapace(ts *testscript.TestScript, _ bool, args []string) {
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: args[0]}))
	mux.HandleFunc("/_health", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"karapace_version":"6"}`) })
	server := httptest.NewServer(mux)
	ts.Defer(server.Close)
	ts.Setenv("KARAPACE", server.Listener.Addr().String())
}

// startGateway sets $GATEWAY to a proxy of a registry that drops query parameters, or rejects the paths with a prefix:
// gateway queries|PREFIX HOST:PORT.
func startGateway(ts *testscript.TestScript, _ bool, args []string) {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: args[1]})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if args[0] == "queries" {
			r.URL.RawQuery = ""
		} else if strings.HasPrefix(r.URL.Path, args[0]) || strings.HasPrefix(r.URL.Path, "/v1/") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	ts.Defer(server.Close)
	ts.Setenv("GATEWAY", server.Listener.Addr().String())
}
