// Package jvm resolves class paths with Maven and compiles the Java programs of the tests.
package jvm

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Flags make short-lived Java processes start sooner and use less memory.
var Flags = []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-Xmx512m"}

// Resolve returns the class path of a profile of a POM, and also writes it to the file "classpath" in dir.
// Maven uses the network only if its local repository lacks an artifact.
func Resolve(pom, profile, dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	list := filepath.Join(dir, "classpath")
	mvn := func(flags ...string) ([]byte, error) {
		cmd := exec.Command("mvn", append(flags, "-q", "-B", "-f", pom, "-P", profile,
			"org.apache.maven.plugins:maven-dependency-plugin:build-classpath", "-Dmdep.outputFile="+list)...)
		cmd.Env = append(os.Environ(), "MAVEN_OPTS="+strings.Join(Flags, " ")+" "+os.Getenv("MAVEN_OPTS"))
		return cmd.CombinedOutput()
	}
	if _, err := mvn("-o"); err != nil {
		if out, err := mvn(); err != nil {
			return "", fmt.Errorf("resolve profile %s of %s: %w\n%s", profile, pom, err, out)
		}
	}
	jars, err := os.ReadFile(list)
	return string(jars), err
}

// Compile compiles the sources that match the patterns, if any, into dir. It returns the class path that
// runs them. The flags are passed to javac.
func Compile(jars, dir string, flags []string, patterns ...string) (string, error) {
	var sources []string
	for _, pattern := range patterns {
		files, err := filepath.Glob(pattern)
		if err != nil {
			return "", err
		}
		sources = append(sources, files...)
	}
	if len(sources) == 0 {
		return jars, nil
	}
	args := []string{"-cp", jars, "-d", dir}
	for _, flag := range Flags {
		args = append(args, "-J"+flag)
	}
	if out, err := exec.Command("javac", append(append(args, flags...), sources...)...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("javac: %w\n%s", err, out)
	}
	return dir + string(os.PathListSeparator) + jars, nil
}
