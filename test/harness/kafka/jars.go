package kafka

import (
	"path/filepath"

	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

// Latest is the release that Chronik is compared with.
const Latest = "4.4.0"

// These are the profiles of pom.xml, apart from the servers of earlier releases.
const (
	Server          = "kafka"         // the server, the tools and the client of Latest
	Clients         = "clients"       // only the client of Latest
	PreviousClients = "clients-4.3.1" // only the client of the release before
	Streams         = "streams"       // Kafka Streams
	MirrorMaker     = "mirror"        // MirrorMaker 2
	TieredPlugin    = "tiered"        // LocalTieredStorage
)

// Jars returns the class path of a profile. The first call downloads it with Maven.
func Jars(profile string) (string, error) {
	top, err := proctest.Top()
	if err != nil {
		return "", err
	}
	pom := filepath.Join(top, "test", "harness", "kafka", "pom.xml")
	return jvm.Resolve(pom, profile, filepath.Join(top, "bin", "java", profile))
}

func serverProfile(release string) string {
	if release == "" || release == Latest {
		return Server
	}
	return Server + "-" + release
}
