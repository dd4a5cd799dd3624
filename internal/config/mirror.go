package config

import (
	"path/filepath"
	"regexp"
	"strings"
)

const (
	mirrorSourcePrefix = "mirror.source."
	mirrorSourceSuffix = ".config"
)

// mirrorName matches the names that are safe in a property name and in a file name.
var mirrorName = regexp.MustCompile(`^[A-Za-z0-9_-][A-Za-z0-9._-]*$`)

func mirrorProperties() []Property {
	return []Property{{
		Name: "mirror.source.dir", Type: String, Default: "/etc/chronik/mirrors", Own: true,
		Doc: "The directory in which `<name>.properties` holds the bootstrap servers and credentials for the source of a mirror, as " +
			"Kafka client properties. Every node needs the file. A new or changed file takes effect without a restart, and so do the " +
			"key and trust stores that it names. To use another path for one mirror, set `mirror.source.<name>.config`; in that " +
			"property, the name ignores case, and dots, dashes and underscores are equivalent.",
		field: func(s *Settings) any { return &s.MirrorSourceDir },
	}, {
		Name: "mirror.sync.interval.ms", Type: Long, Default: "5000", Own: true, Limit: atLeast(100), Change: ClusterWide,
		Doc: "The pause between two copies of a mirror's topics, configurations, group offsets, ACLs and quotas. After a failover, " +
			"consumers repeat about this much of their work.",
		field: func(s *Settings) any { return &s.MirrorSyncInterval },
	}, {
		Name: "mirror.disk.reserve.bytes", Type: Long, Default: "-1", Own: true, Limit: atLeast(-1), Change: ClusterWide,
		Doc: "The free disk space that mirrored topics and topic restores leave to the other topics. A copy pauses while a broker has less. " +
			"-1 means 10% of the disk, but at most 10 GiB.",
		field: func(s *Settings) any { return &s.MirrorDiskReserve },
	}}
}

// mirrorSourceProperty returns the property for a name of the form mirror.source.<name>.config, or nil. It is read-only,
// so that no request can make a node read a file or send credentials elsewhere.
func mirrorSourceProperty(name string) *Property {
	mirror, hasPrefix := strings.CutPrefix(name, mirrorSourcePrefix)
	mirror, hasSuffix := strings.CutSuffix(mirror, mirrorSourceSuffix)
	if !hasPrefix || !hasSuffix || !mirrorName.MatchString(mirror) {
		return nil
	}
	// An environment variable cannot express these differences.
	mirror = strings.NewReplacer(".", "-", "_", "-").Replace(strings.ToLower(mirror))
	return &Property{
		Name: mirrorSourcePrefix + mirror + mirrorSourceSuffix, Type: String, Unset: true, Own: true,
		Doc: "The Kafka client properties file for the source of one mirror.",
	}
}

// mirrorSourceVariable returns the property for a variable of the form CHRONIK_MIRROR_SOURCE_<NAME>_CONFIG, or nil.
func mirrorSourceVariable(variable string) *Property {
	mirror, hasPrefix := strings.CutPrefix(variable, envPrefix+"MIRROR_SOURCE_")
	mirror, hasSuffix := strings.CutSuffix(mirror, "_CONFIG")
	if !hasPrefix || !hasSuffix {
		return nil
	}
	return mirrorSourceProperty(mirrorSourcePrefix + mirror + mirrorSourceSuffix)
}

// MirrorSourceFile returns the path of the client properties file for a mirror. The name may come from a request: the
// path never leaves mirror.source.dir unless the node's own configuration says so.
func (c *Config) MirrorSourceFile(mirror string) (string, error) {
	p := mirrorSourceProperty(mirrorSourcePrefix + mirror + mirrorSourceSuffix)
	if p == nil {
		return "", &Error{Why: "invalid mirror name", Hint: "use letters, digits, dots, dashes and underscores, and do not start with a dot"}
	}
	if v, _ := c.Lookup(p.Name); v.Text != "" {
		return v.Text, nil
	}
	return filepath.Join(c.MirrorSourceDir, mirror+".properties"), nil
}
