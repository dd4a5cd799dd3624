package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/seed"
	"github.com/chronik-stream/chronik/internal/kafkadata/translate"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// CheckKafka reports what an import with cfg would do, and what would stop the node afterward. It changes nothing, so
// Kafka may be running. With depth, it reads every batch.
func CheckKafka(ctx context.Context, fsys vfs.FS, cfg *config.Config, depth kafkadata.Depth) (*kafkadata.Plan, error) {
	env := Env{FS: fsys}
	env.setDefaults()
	env.unwatchedFS = fsys
	plan, err := checkKafka(ctx, cfg, env, depth, env.Logger)
	if err != nil {
		return nil, err
	}
	n := newNode(cfg, env)
	plan.Findings = slices.Concat(plan.Findings, blockers(n.probePorts(ctx)), n.probeProviders(ctx))
	plan.ProbePermissions()
	return plan, nil
}

// checkKafka is the part of CheckKafka that a starting node repeats before it changes a file.
func checkKafka(ctx context.Context, cfg *config.Config, env Env, depth kafkadata.Depth, log *slog.Logger) (*kafkadata.Plan, error) {
	plan, img, err := seed.Check(ctx, env.FS, cfg, depth, log)
	if err != nil {
		return nil, err
	}
	if err := plan.CheckLinks(env.unwatchedFS); err != nil {
		return nil, err
	}
	env.Registry, env.Logger = nil, nil // the rehearsal must not add to the metrics and the log of the real start
	env.setDefaults()
	n := newNode(cfg, env)
	errs := n.rehearse(ctx, img)
	// Initial users may provide an administrator, but only to a cluster without users.
	if img != nil && (cfg.InitialUsers+cfg.InitialUsersFile == "" || hasBitnamiUsers(cfg) || len(img.ScramCredentials()) > 0) {
		if e := lacksAdministrator(cfg, img); e != nil {
			plan.Findings = append(plan.Findings, kafkadata.Finding{Outcome: kafkadata.Blocking, Subject: e.Name, Detail: e.Why, Remedy: e.Hint})
		}
	}
	plan.Findings = slices.Concat(plan.Findings, blockers(errs), n.unusableCAs(), n.joinedCAs(), n.unusableDynamicStores(img),
		strandedBrokers(cfg, img), metadataAboveLimit(cfg, img),
		offsetsAboveLimit(cfg, plan.StateBytes[metadata.OffsetsTopic]), stateAboveLimit(cfg, plan.StateBytes),
		producersAboveLimit(cfg, plan.Producers()), changedHosts(ctx, cfg, *env.Machine, img), n.competingKeys(), n.createdUsers(img))
	if plan.Metadata != nil {
		plan.Findings = append(plan.Findings, translate.RaftHost(ctx, cfg, *env.Machine, plan.Metadata)...)
	}
	return plan, nil
}

// createdUsers reports the initial users that an import adds. Kafka's metadata does not show deleted users, so a setting from
// before an export can restore one with its first password. img may be nil.
func (n *Node) createdUsers(img *metadata.Image) kafkadata.Findings {
	if img == nil || len(img.ScramCredentials()) > 0 || hasBitnamiUsers(n.cfg) || !n.cfg.HasRole(config.RoleController) {
		return nil
	}
	users, _ := n.namedUsers() // rehearse reports the error
	var names []string
	for _, u := range users {
		names = append(names, u.Name)
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return kafkadata.Findings{{
		Outcome: kafkadata.Changed, Subject: "initial users",
		Detail: fmt.Sprintf("Kafka has no SCRAM users, so the import creates %q with the configured passwords, even if they were deleted", slices.Compact(names)),
		Remedy: "unless you want these users, remove initial.users and initial.users.file on all nodes",
	}}
}

// competingKeys reports the key stores from which Java may select another certificate, because it orders them by a hash.
func (n *Node) competingKeys() (findings kafkadata.Findings) {
	for _, port := range n.net.secured {
		if port.HasCompetingKeys() {
			findings = append(findings, kafkadata.Finding{
				Outcome: kafkadata.Changed, Subject: "listener " + port.Name,
				Detail: "its key store has several keys of one type, so it may serve another certificate than Kafka",
				Remedy: "delete the unused keys with keytool -delete",
			})
		}
	}
	return findings
}

// unusableDynamicStores blocks an import after which a listener would fall back to its static stores, and thus trust a CA that
// kafka-configs has replaced. img may be nil.
func (n *Node) unusableDynamicStores(img *metadata.Image) (findings kafkadata.Findings) {
	if img == nil {
		return nil
	}
	next, err := translate.WithDynamic(n.cfg, img)
	if err != nil {
		return nil // translate.Settings reports it
	}
	if err := n.checkTLSChange(n.cfg, next); err != nil {
		findings = append(findings, kafkadata.Finding{
			Outcome: kafkadata.Blocking, Subject: "dynamic broker configuration", Detail: err.Error(),
			Remedy: "make those stores readable for this node, and name them in its static configuration too",
		})
	}
	return findings
}

// changedHosts reports the listeners that would advertise another host than in Kafka. Without advertised.listeners, Kafka
// uses the bind address as it is, or else the machine's fully qualified name. img may be nil.
func changedHosts(ctx context.Context, cfg *config.Config, m config.Machine, img *metadata.Image) (findings kafkadata.Findings) {
	if img == nil || img.Broker(cfg.NodeID) == nil {
		return nil
	}
	for _, old := range img.Broker(cfg.NodeID).Listeners {
		for _, l := range cfg.Listeners() {
			if !strings.EqualFold(l.Name, old.Name) {
				continue
			}
			if now, ok := l.Advertised(ctx, m, l.Port); ok && !strings.EqualFold(now.Host, old.Host) {
				findings = append(findings, kafkadata.Finding{
					Outcome: kafkadata.Changed, Subject: "listener " + l.Name,
					Detail: fmt.Sprintf("it advertises %s instead of %s, so clients must resolve that host, and certificates must cover it", now.Host, old.Host),
					Remedy: fmt.Sprintf("to keep Kafka's host, list %s://%s in advertised.listeners, beside the other listeners",
						l.Name, net.JoinHostPort(old.Host, fmt.Sprint(old.Port))),
				})
			}
		}
	}
	return findings
}

// unusableCAs reports the trusted certificates whose clients only Kafka accepts. It does not block, because trust stores
// often keep CAs that no client uses. It must follow rehearse.
func (n *Node) unusableCAs() (findings kafkadata.Findings) {
	for _, port := range n.net.secured {
		for _, err := range port.UnusableCAs() {
			findings = append(findings, kafkadata.Finding{
				Outcome: kafkadata.Changed, Subject: "listener " + port.Name,
				Detail: "unlike Kafka, it rejects clients that depend on the trusted certificate " + err.Error(),
				Remedy: "if it is in use, add a valid certificate with the same subject and key to the trust store",
			})
		}
	}
	return findings
}

// joinedCAs blocks an import after which a listener would admit the clients of a CA that Kafka has ignored. It must follow rehearse.
func (n *Node) joinedCAs() (findings kafkadata.Findings) {
	for _, port := range n.net.secured {
		if port.AdmitsJoinedCAs() {
			findings = append(findings, kafkadata.Finding{
				Outcome: kafkadata.Blocking, Subject: "listener " + port.Name,
				Detail: "its trust store has several certificates in one line; Kafka trusts only one of them, and Chronik would trust all",
				Remedy: "remove the CAs that must not be trusted, and add a line break after each END CERTIFICATE marker",
			})
		}
	}
	return findings
}

// strandedBrokers blocks the import of a node without a Raft port if other brokers have replicas, because they could not
// join. img may be nil.
func strandedBrokers(cfg *config.Config, img *metadata.Image) kafkadata.Findings {
	if img == nil || cfg.RaftListenAddr() != "" {
		return nil
	}
	for topic := range img.Topics() {
		for _, partition := range topic.Partitions {
			other := slices.IndexFunc(partition.Replicas, func(id int32) bool { return id != cfg.NodeID && img.Broker(id) != nil })
			if other < 0 {
				continue
			}
			return kafkadata.Findings{{
				Outcome: kafkadata.Blocking, Subject: "Raft port",
				Detail: fmt.Sprintf("this node would run as a single node, but broker %d has replicas and could not join it", partition.Replicas[other]),
				Remedy: "use Kafka's configuration; if its listeners are secured, " + kafkaconf.SecureAdvice,
			}}
		}
	}
	return nil
}

// rehearse runs the steps of the start that can fail without the ports and the data directory, and returns the result of
// each. The node cannot be started afterward. img may be nil.
func (n *Node) rehearse(ctx context.Context, img *metadata.Image) []error {
	results := []error{n.rehearseRaft(ctx, img), n.secureAdmin()}
	for _, l := range n.cfg.Listeners() {
		results = append(results, errorOf(n.newTokens(&l)), errorOf(n.newAcceptor(&l)), n.secureEndpoint(l, n.endpoint(&l)))
	}
	for _, l := range n.cfg.RegistryListeners() {
		results = append(results, n.secureEndpoint(l, n.endpoint(&l)))
		if n.cfg.RegistryAuthenticates() {
			results = append(results, errorOf(n.newTokens(&config.Listener{Name: config.RegistryListener, Protocol: config.SASLPlaintext})))
		}
	}
	_, _, telemetryErr := n.newTelemetry()
	return append(results, telemetryErr, errorOf(n.namedUsers()), errorOf(connectionLimits(ctx, n.cfg)), n.rehearseStore())
}

func errorOf[T any](_ T, err error) error { return err }

// rehearseRaft also rejects a certificate that other nodes would not accept. A start only warns of that, but the node
// could not join.
func (n *Node) rehearseRaft(ctx context.Context, img *metadata.Image) error {
	err := n.secureRaft()
	if err == nil && n.net.raft != nil && !n.net.raft.Optional {
		err = n.checkRaftPeers(img)
	}
	if e, ok := errors.AsType[*config.Error](err); ok && e.Hint != "" {
		e.Hint += "; or, " + kafkaconf.SecureAdvice
	}
	// A voter that is missing from its own peers does not know under which host the other voters list it.
	listedElsewhere := n.cfg.HasRole(config.RoleController) && len(n.cfg.Peers) > 0 && !n.cfg.Listed()
	if err != nil || n.net.raft == nil || n.net.raft.Optional || !n.net.raft.ChecksHost() || listedElsewhere {
		return err
	}
	listed, _ := n.cfg.Lookup("peers")
	peers, _ := config.ParsePeers(config.Items(listed.Text)) // the configuration has checked it
	if slices.ContainsFunc(peers, func(p config.Peer) bool { return p.ID == n.cfg.NodeID && wrongHost(n.net.raft.TLS(), p.Host) == nil }) {
		return nil
	}
	model := n.cfg.RaftHost()
	advertised, _ := model.Advertised(ctx, *n.env.Machine, model.Port)
	host := cmp.Or(n.cfg.RaftAdvertisedHost, advertised.Host)
	if err := wrongHost(n.net.raft.TLS(), host); err != nil {
		return &config.Error{
			Why:  fmt.Sprintf("the other nodes would reject the certificate of the Raft port: %v", err),
			Hint: "set raft.advertised.host to a host that the certificate covers, or issue a certificate for " + host,
		}
	}
	return n.checkKnownHost(img, host)
}

// checkRaftPeers verifies the Raft port against its own settings. Kafka's brokers use the stores of the controller listener
// only to call the controllers, so they need not have trusted each other.
func (n *Node) checkRaftPeers(img *metadata.Image) error {
	port := n.net.secured[slices.IndexFunc(n.net.secured, func(p securedPort) bool { return p.Name == config.RaftListener })]
	if e := port.CheckPeers(!n.cfg.HasRole(config.RoleController) && img != nil && len(img.Brokers()) > 1); e != nil {
		return blamed(n.cfg, &port.Listener, e)
	}
	return nil
}

// checkKnownHost rejects a broker whose certificate covers none of the hosts under which the controllers expect it. host
// is the broker's advertised Raft host.
func (n *Node) checkKnownHost(img *metadata.Image, host string) error {
	id := n.cfg.NodeID
	if img == nil || img.Broker(id) == nil || n.cfg.HasRole(config.RoleController) || len(n.cfg.NewNodes()[id]) > 0 {
		return nil
	}
	if slices.ContainsFunc(img.Broker(id).Listeners, func(l metadata.Listener) bool { return wrongHost(n.net.raft.TLS(), l.Host) == nil }) {
		return nil
	}
	return &config.Error{
		Why:  "the controllers would reject the certificate of the Raft port, because it covers none of this broker's hosts in Kafka's metadata",
		Hint: fmt.Sprintf("add %d@%s to raft.new.nodes in the configuration of all nodes", id, host),
	}
}

// metadataAboveLimit reports metadata that is too large to import within memory.limit. It does not block, because the
// limit is soft and the size is an estimate. img may be nil.
func metadataAboveLimit(cfg *config.Config, img *metadata.Image) kafkadata.Findings {
	if img == nil || cfg.MemoryLimit <= 0 {
		return nil
	}
	// The controller holds the seed, its records and the cluster's image at the same time.
	const bytesPerRecord, mib = 1536, 1 << 20
	var records int64
	for range img.Records() {
		records++
	}
	if records*bytesPerRecord <= cfg.MemoryLimit {
		return nil
	}
	need := records*bytesPerRecord/mib + 1
	return kafkadata.Findings{{
		Outcome: kafkadata.Changed, Subject: "memory.limit",
		Detail: fmt.Sprintf("importing %d metadata records, such as ACLs and partitions, needs about %d MiB, but the limit is %d MiB, "+
			"so the node may stall or be killed", records, need, cfg.MemoryLimit/mib),
		Remedy: fmt.Sprintf("until the import is complete, set memory.limit to %d, and give the node that memory", 2*need*mib),
	}}
}

// producersAboveLimit reports producer state that needs most of memory.limit. A starting node loads all of it.
func producersAboveLimit(cfg *config.Config, producers int64) kafkadata.Findings {
	const bytesPerProducer, mib = 300, 1 << 20
	if cfg.MemoryLimit <= 0 || producers*bytesPerProducer <= cfg.MemoryLimit/2 {
		return nil
	}
	need := producers*bytesPerProducer/mib + 1
	return kafkadata.Findings{{
		Outcome: kafkadata.Changed, Subject: "memory.limit",
		Detail: fmt.Sprintf("this broker's logs track %d producers, which alone need about %d MiB, and the limit is %d MiB, "+
			"so the node may stall or be killed", producers, need, cfg.MemoryLimit/mib),
		Remedy: fmt.Sprintf("set memory.limit to %d, and give the node that memory", 2*need*mib),
	}}
}

// offsetsAboveLimit blocks an import after which no group could commit its first offset for a partition.
func offsetsAboveLimit(cfg *config.Config, bytes int64) kafkadata.Findings {
	limit := memberMemory(clientMemory(cfg.QueuedMaxRequestBytes, cfg.MemoryLimit), cfg.MemoryLimit)
	if bytes <= limit {
		return nil
	}
	const mib = 1 << 20
	return kafkadata.Findings{{
		Outcome: kafkadata.Blocking, Subject: "memory.limit",
		Detail: fmt.Sprintf("the committed offsets of this broker's groups need %d MiB, but may use only %d MiB, so new groups could not commit",
			bytes/mib+1, limit/mib),
		Remedy: fmt.Sprintf("delete unused groups in Kafka, or set memory.limit to at least %d and give the node that memory", (bytes/mib+1)*mib*groupMemoryShare),
	}}
}

// stateAboveLimit reports the transactional IDs and the share state that leave no room for more. It does not block, because
// idle IDs expire early, and existing share partitions keep working.
func stateAboveLimit(cfg *config.Config, bytes map[string]int64) (findings kafkadata.Findings) {
	const mib = 1 << 20
	check := func(topic string, limit int64, state, effect string) {
		if limit <= 0 || bytes[topic] <= limit {
			return
		}
		need := bytes[topic]/mib + 1
		findings = append(findings, kafkadata.Finding{
			Outcome: kafkadata.Changed, Subject: "memory.limit",
			Detail: fmt.Sprintf("this broker's %s need %d MiB, but may use only %d MiB, so %s", state, need, limit/mib, effect),
			Remedy: fmt.Sprintf("set memory.limit to %d, which leaves room for growth, and give the node that memory", 2*need*mib*groupMemoryShare),
		})
	}
	transactions := memberMemory(clientMemory(cfg.QueuedMaxRequestBytes, cfg.MemoryLimit), cfg.MemoryLimit)
	check(metadata.TransactionStateTopic, txn.NewIDLimit(transactions), "transactional IDs", "producers may wait until enough IDs have been idle for an hour")
	check(metadata.ShareGroupStateTopic, cfg.MemoryLimit/groupMemoryShare, "share partitions", "new share groups and subscriptions get no assignment")
	return findings
}

// rehearseStore opens the object store, which reads its files and connects to nothing.
func (n *Node) rehearseStore() error {
	options, unavailable := n.cfg.Tiering.Store()
	if unavailable != nil || !n.cfg.HasRole(config.RoleBroker) {
		return nil
	}
	_, release, err := n.openStore(options, n.env.ObjectStore)
	if err == nil {
		release()
	}
	return err
}

// probePorts binds and releases the ports that the node needs in addition to Kafka's, and returns the result for each.
func (n *Node) probePorts(ctx context.Context) (results []error) {
	probe := func(what, addr, property string) error {
		bound, err := n.env.Network.Listen(ctx, "tcp", addr)
		switch {
		case err == nil:
			return bound.Close()
		case isNotLocal(err) && hasListenersHost(n.cfg, addr): // the check may run in another container than the node
			return nil
		}
		return bindError(what, addr, property, property, err)
	}
	if addr := n.cfg.RaftListenAddr(); addr != "" && !n.cfg.HasRole(config.RoleController) {
		// The host comes from Kafka's listener, so it need not be local to a container that only runs the check.
		if err := probe("Raft", addr, "raft.addr"); errors.Is(err, syscall.EADDRINUSE) {
			results = append(results, err)
		}
	}
	if !n.cfg.AdminFallback() {
		results = append(results, probe("admin", n.cfg.AdminListenAddr(), "admin.addr"))
	}
	for _, l := range n.cfg.RegistryListeners() {
		results = append(results, probe("schema registry", l.Addr(), "registry.listeners"))
	}
	return results
}

// probeProviders blocks on the OAUTHBEARER listeners that would get no signing keys. Kafka may reach its identity provider
// through a trust store or a proxy of the JVM. A start omits this, so that a provider's outage does not prolong the cluster's.
func (n *Node) probeProviders(ctx context.Context) (findings kafkadata.Findings) {
	for _, l := range n.cfg.Listeners() {
		mechanisms := config.Items(n.cfg.ForListener(l.Name, "sasl.enabled.mechanisms").Text)
		tokens, _ := n.newTokens(&l) // rehearse reports the error
		if tokens == nil || !slices.Contains(mechanisms, "OAUTHBEARER") {
			continue
		}
		err := tokens.Probe(ctx)
		if err == nil {
			continue
		}
		remedy := "make it available to this node; instead of Java's proxy options, set HTTPS_PROXY"
		if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
			remedy = "Chronik does not read Java's trust store, so add ssl.truststore.location to " +
				kafkaconf.Scoped(l.Name, "oauthbearer.sasl.jaas.config")
		}
		findings = append(findings, kafkadata.Finding{
			Outcome: kafkadata.Blocking, Subject: "listener " + l.Name,
			Detail: fmt.Sprintf("cannot load the JWKS, so no OAUTHBEARER client could authenticate: %v", err),
			Remedy: remedy + "; see 'OAuth' in docs/migration/access-settings.md",
		})
	}
	return findings
}

// isNotLocal reports whether a bind failed because of its host.
func isNotLocal(err error) bool {
	_, unresolved := errors.AsType[*net.DNSError](err)
	return unresolved || slices.ContainsFunc(addressNotAvailable, func(target error) bool { return errors.Is(err, target) })
}

// hasListenersHost reports whether one of Kafka's listeners binds the host of addr, which is then local to the node.
func hasListenersHost(cfg *config.Config, addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	binds := func(other string) bool { return strings.HasPrefix(other, net.JoinHostPort(host, "")) }
	return cfg.HasRole(config.RoleController) && binds(cfg.RaftListenAddr()) ||
		slices.ContainsFunc(cfg.Listeners(), func(l config.Listener) bool { return binds(l.Addr()) })
}

// blockers returns a blocking finding for each distinct error among results.
func blockers(results []error) (findings kafkadata.Findings) {
	for _, err := range results {
		if err == nil {
			continue
		}
		finding := kafkadata.Finding{Outcome: kafkadata.Blocking, Subject: "configuration", Detail: err.Error(), Remedy: "the node cannot start with this error"}
		if e, ok := errors.AsType[*config.Error](err); ok && e.Hint != "" {
			reason := *e
			reason.Hint = ""
			finding.Detail, finding.Remedy = reason.Error(), e.Hint
		}
		if !slices.ContainsFunc(findings, func(known kafkadata.Finding) bool { return known.Detail == finding.Detail }) {
			findings = append(findings, finding)
		}
	}
	return findings
}
