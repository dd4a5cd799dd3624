// Package kafkaconf translates the configuration of a Kafka broker into Chronik's properties.
//
// A Set merges Kafka's settings with Chronik's own, and Translate rewrites it in steps. Each of Kafka's settings ends up
// applied, translated, overridden, ignored or rejected. A setting is never ignored if that would make the node less secure
// or less durable than the Kafka broker. Package config validates the result like any other configuration.
//
// A Set is not safe for concurrent use.
package kafkaconf

import (
	"cmp"
	"math"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Host is the process that a configuration is for, with its machine or container.
type Host struct {
	Name    string
	Environ []string
	FS      vfs.FS
	Mode    config.Mode // how the node is started
	File    string      // the configuration file, if there is one

	// FromKafka reports whether a data directory holds Kafka's data, or was imported from Kafka. It may be nil.
	FromKafka func(dataDir string) bool
}

// Translator returns the translator for a server.properties file. Without such a file, it changes nothing.
func Translator(host Host) config.Translator {
	return func(inputs config.Inputs, file []config.Foreign) ([]config.Note, config.Errors) {
		if len(file) == 0 {
			return nil, nil
		}
		s := NewSet(host, inputs)
		s.Add(file...)
		s.ReadJVMOptions("")
		return s.Translate()
	}
}

// Translate replaces Kafka's properties with Chronik's, and returns the outcome of each setting.
func (s *Set) Translate() ([]config.Note, config.Errors) {
	s.translateNodeID()
	s.translateLogDirs()
	// Any directory may be the imported one. They are read only if it matters, because a disk may have stalled.
	dirs := append([]string{s.Text("metadata.log.dir"), s.Text("data.dir")}, config.Items(s.Text("log.dirs"))...)
	s.fromKafka = sync.OnceValue(func() bool {
		return s.host.FromKafka != nil && slices.ContainsFunc(dirs, func(dir string) bool { return dir != "" && s.host.FromKafka(dir) })
	})
	s.translateRenamed()
	s.raiseToMinimums()
	s.translateHostAndPort()
	if s.checkListeners() {
		s.translateQuorum()
		s.dropAbsentListeners()
		s.translateKerberos()
		s.warnAboutProtocols()
		s.noteLeniency()
	}
	s.checkZooKeeper()
	s.translateTiering()
	s.translateMounts()
	s.dropUnsupported()
	return s.notes, s.errs
}

func (s *Set) translateNodeID() {
	broker, node := s.inputs["broker.id"], s.inputs["node.id"]
	switch {
	case broker.Text == "-1":
		s.Ignore("broker.id", "Ids are not generated; node.id applies")
	case s.Has("broker.id") && broker.Text != node.Text && broker.Origin.Kind == node.Origin.Kind && !s.isOwn(node):
		s.Reject("broker.id", "differs from node.id ("+node.Origin.Place+")", "remove one of them")
	default:
		s.rename("broker.id", "node.id")
	}
}

func (s *Set) translateLogDirs() {
	name := "log.dir"
	if s.Has("log.dirs") {
		name = "log.dirs"
		s.Ignore("log.dir", "log.dirs takes precedence")
	}
	if in, ok := s.inputs[name]; ok {
		switch dirs := config.Items(in.Text); {
		case len(dirs) > 1 && s.isOwn(s.inputs["data.dir"]) && s.hasRole(config.RoleBroker) && s.extendsDataDir(dirs):
			if name != "log.dirs" {
				s.rename(name, "log.dirs")
			}
		case s.isOwn(in) && len(dirs) > 1 && s.outranked("data.dir", in):
			s.Reject(name, "conflicts with data.dir ("+s.inputs["data.dir"].Origin.Place+")", "add that directory to the list, or remove one of the two settings")
		case s.isOwn(s.inputs["data.dir"]) && s.outranked("data.dir", in), in.Missing != nil:
			s.rename(name, "data.dir")
		case len(dirs) == 0:
			s.Reject(name, "is empty", "set it to the data directory")
		case len(dirs) > 1 && s.hasRole(config.RoleBroker):
			s.Put("data.dir", config.Input{Text: dirs[0], Origin: in.Origin})
			if name != "log.dirs" {
				s.rename(name, "log.dirs")
			}
		default:
			s.replace(name, dirs[0])
			s.rename(name, "data.dir")
		}
		s.Ignore("logs.dir", "It names the directory of Kafka's application logs; Chronik logs to standard error")
	}
	if s.Text("metadata.log.dir") == "" {
		s.Ignore("metadata.log.dir", "It is empty")
	} else if !s.hasRole(config.RoleBroker) && !s.isOwn(s.inputs["data.dir"]) {
		s.Ignore("data.dir", "A controller stores only metadata, in metadata.log.dir")
		s.rename("metadata.log.dir", "data.dir")
	}
	if in, ok := s.inputs["metadata.log.dir"]; ok && in.Missing == nil && s.hasRole(config.RoleBroker) && !s.isOwn(s.inputs["data.dir"]) || s.isOwn(in) {
		s.Fill("kafka.metadata.dir", in.Text, in.Origin)
		return
	}
	s.rename("metadata.log.dir", "kafka.metadata.dir") // a node with its own data.dir does not write to Kafka's directories
}

// extendsDataDir reports whether data.dir is one of several directories. Then it does not override them: the systemd
// unit always sets it, also for a node that gains disks.
func (s *Set) extendsDataDir(dirs []string) bool {
	same := func(dir string) bool { return filepath.Clean(dir) == filepath.Clean(s.Text("data.dir")) }
	return slices.ContainsFunc(dirs, same) || s.isOwn(s.inputs["metadata.log.dir"]) && same(s.Text("metadata.log.dir"))
}

// translateRenamed handles what Kafka itself has replaced, and a default that another property depends on.
func (s *Set) translateRenamed() {
	switch s.Text("authorizer.class.name") {
	case "kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer":
		s.replace("authorizer.class.name", config.StandardAuthorizer)
	}
	if in, ok := s.take("log.message.timestamp.difference.max.ms"); ok {
		for _, limit := range []string{"log.message.timestamp.before.max.ms", "log.message.timestamp.after.max.ms"} {
			if !s.isOwn(s.inputs[limit]) && s.Text(limit) == strconv.FormatInt(math.MaxInt64, 10) {
				s.Ignore(limit, "Kafka applies log.message.timestamp.difference.max.ms in place of an unlimited value")
			}
			s.Fill(limit, in.Text, in.Origin)
		}
	}
	const session = "broker.session.timeout.ms"
	if in, ok := s.inputs["broker.heartbeat.interval.ms"]; ok && !s.isOwn(in) {
		s.Default(session, config.Lookup(session).Kafka) // the interval was chosen for Kafka's longer session
	}
}

// translateHostAndPort handles the properties that preceded listeners, and Kafka's default listener.
func (s *Set) translateHostAndPort() {
	port := cmp.Or(s.Text("port"), "9092")
	address := func(target, hostProperty, portProperty, defaultHost string) {
		if s.Has(target) {
			s.Ignore(hostProperty, target+" takes precedence")
			s.Ignore(portProperty, target+" takes precedence")
		}
		h, hasHost := s.take(hostProperty)
		p, hasPort := s.take(portProperty)
		if hasHost || hasPort {
			addr := net.JoinHostPort(cmp.Or(h.Text, defaultHost), cmp.Or(p.Text, port))
			s.Fill(target, "PLAINTEXT://"+addr, cmp.Or(h.Origin, p.Origin))
		}
	}
	address(advertisedListeners, "advertised.host.name", "advertised.port", strings.TrimPrefix(s.Text("host.name"), "0.0.0.0"))
	address(listeners, "host.name", "port", "")
	if s.Has(advertisedListeners) {
		s.Default(listeners, "PLAINTEXT://:9092")
	} else if !s.Has(listeners) {
		s.Default("bind.addr", "*")
	}
}
