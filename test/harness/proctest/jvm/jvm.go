// Package jvm resolves class paths with Maven and compiles the Java programs of the tests. Each result is kept
// in a directory, and reused until its inputs change.
package jvm

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// Flags make short-lived Java processes start sooner and use less memory.
var Flags = []string{
	"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xms128m", "-Xmx512m", "-XX:-UsePerfData",
	"-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
}

// building serializes Maven and javac, whose outputs parallel tests share.
var building sync.Mutex

// Resolve returns the class path of a profile of a POM, and also writes it to the file "classpath" in dir.
// Maven uses the network only if its local repository lacks an artifact.
func Resolve(pom, profile, dir string) (string, error) {
	building.Lock()
	defer building.Unlock()
	list := filepath.Join(dir, "classpath")
	resolved, err := newStamp(filepath.Join(dir, "resolved"), []string{profile}, pom)
	if err != nil {
		return "", err
	}
	jars, err := os.ReadFile(list)
	if err == nil && resolved.current() && allExist(string(jars)) {
		return string(jars), nil
	}
	cmd := exec.Command("mvn", "-q", "-B", "-f", pom, "-P", profile,
		"org.apache.maven.plugins:maven-dependency-plugin:build-classpath", "-Dmdep.outputFile="+list)
	cmd.Env = append(os.Environ(), "MAVEN_OPTS="+strings.Join(Flags, " ")+" "+os.Getenv("MAVEN_OPTS"))
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("resolve profile %s of %s: %w\n%s", profile, pom, err, out)
	}
	jars, err = os.ReadFile(list)
	if err != nil {
		return "", err
	}
	return string(jars), resolved.write()
}

func allExist(jars string) bool {
	for _, jar := range filepath.SplitList(jars) {
		if _, err := os.Stat(jar); err != nil {
			return false
		}
	}
	return true
}

// Compile compiles the sources that match the patterns, if any, into dir. It returns the class path that
// runs them. The flags are passed to javac.
func Compile(jars, dir string, flags []string, patterns ...string) (string, error) {
	building.Lock()
	defer building.Unlock()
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
	classPath := dir + string(os.PathListSeparator) + jars
	args := slices.Concat([]string{"-cp", jars, "-d", dir}, flags, sources)
	for _, flag := range Flags {
		args = append(args, "-J"+flag)
	}
	compiled, err := newStamp(filepath.Join(dir, "compiled"), args, sources...)
	if err != nil {
		return "", err
	}
	if compiled.current() {
		return classPath, nil
	}
	if out, err := exec.Command("javac", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("javac: %w\n%s", err, out)
	}
	return classPath, compiled.write()
}

// stamp is a file that records the inputs of a completed step.
type stamp struct {
	file, digest string
}

func newStamp(file string, args []string, inputs ...string) (stamp, error) {
	hash := sha256.New()
	fmt.Fprintf(hash, "%q", args)
	for _, input := range inputs {
		content, err := os.ReadFile(input)
		if err != nil {
			return stamp{}, err
		}
		hash.Write(content)
	}
	return stamp{file, fmt.Sprintf("%x", hash.Sum(nil))}, os.MkdirAll(filepath.Dir(file), 0o755)
}

func (s stamp) current() bool {
	recorded, err := os.ReadFile(s.file)
	return err == nil && string(recorded) == s.digest
}

func (s stamp) write() error { return os.WriteFile(s.file, []byte(s.digest), 0o644) }
