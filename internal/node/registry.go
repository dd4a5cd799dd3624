package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/platform/accept"
	"github.com/chronik-stream/chronik/internal/platform/turns"
	"github.com/chronik-stream/chronik/internal/registry"
	"github.com/chronik-stream/chronik/internal/registry/external"
	"github.com/chronik-stream/chronik/internal/registry/follower"
	"github.com/chronik-stream/chronik/internal/registry/loss"
	"github.com/chronik-stream/chronik/internal/registry/rpc"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/registry/validation"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	"github.com/chronik-stream/chronik/internal/security/certs"
	"github.com/chronik-stream/chronik/internal/security/oauth"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

// registrySegmentBytes holds the largest batch of __schema_registry.
const registrySegmentBytes = 16 << 20

// schemaRegistry has the components of the schema registry. Only a node with registry.listeners has a server.
type schemaRegistry struct {
	schemas   *registry.Schemas
	external  *external.Guard
	follower  *follower.Follower
	validator *validation.Validator

	listeners []net.Listener // in the order of the configuration
	tokens    *oauth.Checker // nil without an identity provider
	server    *registry.Server
	ready     chan struct{}
}

func (n *Node) bindRegistry(ctx context.Context) (err error) {
	var keeper *certs.Keeper
	for _, l := range n.cfg.RegistryListeners() {
		if l.Protocol.TLS() && keeper == nil {
			if keeper, err = n.secure(l); err != nil {
				return err
			}
			if _, err := mappingRules(n.cfg, &l); err != nil {
				return err
			}
		}
		bound, err := n.listen(ctx, "tcp", l.Addr())
		if err != nil {
			return bindError("schema registry", l.Addr(), "registry.listeners", "registry.listeners", err)
		}
		limit := &turns.Limit{Most: registry.MaxConnections, Rejected: func(from string) {
			n.log.Warn("schema registry rejects connections from an address", "client", from, "limit", registry.MaxConnections,
				"advice", "share one registry client within each application, or let its proxy reuse connections")
		}}
		bound = limit.Listen(accept.Retry(bound, n.log))
		if l.Protocol.TLS() {
			bound = tls.NewListener(bound, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return keeper.Server(), nil }})
		}
		n.registry.listeners = append(n.registry.listeners, bound)
	}
	if len(n.registry.listeners) > 0 && n.cfg.RegistryAuthenticates() {
		n.registry.tokens, err = n.newTokens(&config.Listener{Name: config.RegistryListener, Protocol: config.SASLPlaintext})
	}
	return err
}

// buildRegistry creates the coordinator and the API, which every node needs, and the server if the node has listeners.
func (n *Node) buildRegistry() {
	c, listens := n.cfg, len(n.registry.listeners) > 0
	o := n.coordinatorOptions("registry", binding.TopicSettings{
		Partitions: 1, ReplicationFactor: c.RegistryTopicReplicationFactor, SegmentBytes: registrySegmentBytes, WriteTimeout: c.RegistryRequestTimeout,
	})
	level, _ := schema.ParseLevel(c.RegistryCompatibility) // the configuration has checked it
	var api *registry.API
	n.registry.schemas = registry.NewSchemas(o, registry.SchemaOptions{
		MaxBytes: c.RegistryMaxBytes, MemoryLimit: c.MemoryLimit, Level: level, Listens: listens, Controller: n.cluster, Peers: n.cluster.Conn,
		Writable: func(current *state.State, subject string) error {
			return n.registry.follower.Writable(current, subject)
		},
		Serve: func(ctx context.Context, req *registryv1.Request) (*registryv1.Response, error) {
			return api.Serve(ctx, req)
		},
	})
	n.registry.external = external.New(external.Options{
		Topic: c.RegistryExternalTopic, MaxBytes: c.RegistryMaxBytes, Listens: listens,
		Served: n.registry.schemas.Served, Update: n.registry.schemas.Update, Skip: n.registry.schemas.Skip,
		Selects: selectsSchemas, Source: leaderReads{n}, Logger: o.Logger,
	})
	n.registry.follower = n.newSchemaFollower()
	api = registry.NewAPI(registry.APIOptions{
		Store: n.registry.schemas, ClusterID: n.cluster.ClusterID, Version: n.env.Version, Audit: n.audit,
		ExternalTopic: c.RegistryExternalTopic, Admit: n.admitSchema, AdmitImport: n.registry.external.AdmitImport, Shadowed: n.registry.external.Shadowed,
		Writable: n.registry.follower.Writable, FailedOver: n.registry.follower.FailedOver, RequireLevel: n.requireRegistryLevel,
		ACLs: func() *acl.Set { return n.cluster.Image().ACLs() },
		Denied: func(who audit.Who, op acl.Operation, on acl.ResourceType, name, rule string) {
			n.broker.Rejected(who, op, on, name, rule)
		},
	})
	rpc.Register(n.cluster, n.registry.schemas.Local())
	n.registry.validator = validation.New(n.registry.schemas, max(c.MemoryLimit, 0)/4, o.Logger, n.env.Registry)
	n.registry.ready = make(chan struct{})
	if !listens {
		return
	}
	front := registry.Options{
		Call: n.registry.schemas.Call, Authorization: n.authorization, Ready: n.registry.ready, Timeout: c.RegistryRequestTimeout,
		ExternalTopic: c.RegistryExternalTopic, Level: level, Logger: o.Logger, Registerer: n.env.Registry,
		CORS: registry.CORS{
			Origins: c.RegistryAllowedOrigins, Methods: c.RegistryAllowedMethods,
			Headers: c.RegistryAllowedHeaders, ExposedHeaders: c.RegistryExposedHeaders,
		},
	}
	if c.RegistryAuthenticates() {
		front.Authenticate = n.authenticateForRegistry
	}
	n.registry.server = registry.NewServer(front)
}

// collectSchemaLoss moves the markers of lost schemas to the metadata directory, because an operator may create them in any data
// directory. The failure of another disk must not prevent the start.
func (n *Node) collectSchemaLoss() error {
	for _, dir := range n.storage.All() {
		if dir == n.dirs.Metadata() {
			continue
		}
		marked, err := loss.Exists(dir.FS(), dir.Path())
		if marked {
			err = loss.Mark(n.dir.fs, n.dir.path)
			if err != nil {
				return err
			}
			err = loss.Clear(dir.FS(), dir.Path())
		}
		if err != nil {
			n.log.Warn("cannot check or remove the marker of lost schemas; the next start retries", "data_dir", dir.Path(), "error", err)
		}
	}
	return nil
}

// clearSchemaLoss removes the marker of lost schemas after a registration that has reported it. The marker stays if the
// controller may run an earlier release, which ignores the report, or if the metadata cannot record the loss yet.
func (n *Node) clearSchemaLoss() {
	if img := n.cluster.Image(); img.TopicByName(state.Topic) == nil && !img.RemembersRegistry() {
		return
	}
	if n.cluster.Image().HasEarlierRegistry() {
		n.log.Warn("schema registry may assign the IDs of lost schemas again", "reason", "some nodes run an earlier release",
			"advice", "register no schemas until you have upgraded all nodes, and restarted this one")
		return
	}
	if err := loss.Clear(n.dir.fs, n.dir.path); err != nil {
		n.log.Warn("cannot remove the marker of lost schemas", "error", err, "effect", "the next start skips further schema IDs")
	}
}

// lostSchemaIDs returns the ID up to which a topic that was lost as a whole may have assigned IDs, or 0. It covers the time
// in which the marker stays, because the metadata cannot record that loss.
func (n *Node) lostSchemaIDs() int32 {
	if loss.Marked(n.dir.fs, n.dir.path) {
		return metadata.SchemaIDRange
	}
	return 0
}

// registrySettings returns the properties that the registry's leader applies, if this node can become the leader.
func (n *Node) registrySettings() map[string]string {
	img := n.cluster.Image()
	isBroker := func(b *metadata.Broker) bool { return b.ID == n.cfg.NodeID }
	if !img.ServesRegistry() || !slices.ContainsFunc(img.DataBrokers(), isBroker) {
		return nil
	}
	level, _ := schema.ParseLevel(n.cfg.RegistryCompatibility) // the configuration has checked it
	return map[string]string{
		"registry.compatibility.level": string(level),
		"registry.external.topic":      n.cfg.RegistryExternalTopic,
		"registry.max.bytes":           strconv.FormatInt(n.cfg.RegistryMaxBytes, 10),
	}
}

// requireRegistryLevel implements registry.APIOptions.RequireLevel.
func (n *Node) requireRegistryLevel(what string) error {
	if err := n.cluster.Image().RequireFeature(what, metadata.RegistryVersion, metadata.LevelUnparsedSchemas); err != nil {
		return state.Errorf(state.CodeNotPermitted, "The request is not supported yet: %s.", err.Message)
	}
	return nil
}

// components serves the listeners from the first stage on. Requests wait until the node is ready.
func (r *schemaRegistry) components(node int32) []component {
	list := []component{
		{name: "schemas", stage: recovered, run: r.schemas.Run, images: r.schemas, problems: r.schemas.Problems},
		{name: "external schemas", stage: recovered, run: r.external.Run, images: r.external, problems: r.external.Problems},
		{name: "mirrored schemas", stage: unfenced, run: r.follower.Run, images: r.follower},
		{name: "schema validation", stage: recovered, run: r.validator.Run},
	}
	if r.tokens != nil {
		list = append(list, keysComponent(r.tokens, config.RegistryListener, node))
	}
	if r.server != nil {
		list = append(list, component{name: "schema registry", run: func(ctx context.Context) error { return r.server.Run(ctx, r.listeners...) }})
	}
	return list
}

func (n *Node) logRegistryPorts() {
	r := &n.registry
	if r.server == nil {
		return
	}
	for i, l := range n.cfg.RegistryListeners() {
		addr, authenticates := r.listeners[i].Addr().String(), n.cfg.RegistryAuthenticates()
		n.log.Info("schema registry started", "registry", addr, "tls", l.Protocol.TLS(), "authentication", authenticates)
		if authenticates && !l.Protocol.TLS() && !local(addr) {
			n.log.Warn("schema registry receives passwords in plaintext", "registry", addr, "advice", "use https in registry.listeners")
		}
	}
}

// authenticateForRegistry implements registry.Options.Authenticate.
func (n *Node) authenticateForRegistry(r *http.Request, who *audit.Who) error {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return n.checkBearer(r.Context(), strings.TrimSpace(token), who)
	}
	err := n.identify(r, who)
	switch _, _, named := r.BasicAuth(); {
	case err == nil:
		return nil
	case named && !errors.Is(err, adminhttp.ErrLogin): // the password could not be checked
		return err
	case named:
		return fmt.Errorf("the user name or the password is wrong; %w", registry.ErrUnauthenticated)
	case errors.Is(err, adminhttp.ErrLogin):
		return registry.ErrUnauthenticated
	}
	return fmt.Errorf("the client certificate names no user: %v; %w", err, registry.ErrUnauthenticated)
}

func (n *Node) checkBearer(ctx context.Context, token string, who *audit.Who) error {
	if n.registry.tokens == nil {
		return fmt.Errorf("the node has no sasl.oauthbearer.jwks.endpoint.url to verify tokens; %w", registry.ErrUnauthenticated)
	}
	t, err := n.registry.tokens.Check(ctx, token, func(work func()) error { return n.broker.InTurn(ctx, who.Address, work) })
	switch {
	case err == nil:
		who.User = t.User
		return nil
	case errors.Is(err, oauth.ErrUndecided):
		return errors.New("the bearer token cannot be verified now")
	}
	n.audit.Refused(*who, audit.LogIn, "BEARER", err.Error())
	return fmt.Errorf("the bearer token is invalid; %w", registry.ErrUnauthenticated)
}

// RegistryAddrs returns the bound addresses of the schema registry.
func (n *Node) RegistryAddrs() (addrs []string) {
	for _, l := range n.registry.listeners {
		addrs = append(addrs, l.Addr().String())
	}
	return addrs
}
