package rig

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

var (
	// localFlags are omitted from a report.
	localFlags = []string{"bin", "baseline", "write", "accept", "logs"}
	// neutralFlags select and repeat measurements, but do not change them.
	neutralFlags = []string{"only", "rounds", "repeats"}

	originLine = regexp.MustCompile("(?m)^`make bench NAME=\\w+`(?: \\(`(.*)`\\))?, .*: (\\d+) cores, ")
)

// Origin describes how a report was measured.
type Origin struct {
	name       string
	flags      []string // as -name=value, in the order of their names
	version    string
	cores      int
	loadBefore string
}

// NewOrigin describes a run of the named benchmark that starts now.
func NewOrigin(name, bin string, flags *flag.FlagSet) (Origin, error) {
	out, err := exec.Command(bin, "version", "--format", "json").Output()
	if err != nil {
		return Origin{}, fmt.Errorf("run the binary to measure: %w", err)
	}
	var reply struct{ Version string }
	err = json.Unmarshal(out, &reply)
	if err != nil {
		return Origin{}, fmt.Errorf("read the version of %s: %w", bin, err)
	}
	return Origin{name: name, flags: setFlags(flags), version: reply.Version, cores: runtime.NumCPU(), loadBefore: LoadAverage()}, nil
}

func setFlags(flags *flag.FlagSet) (set []string) {
	flags.Visit(func(f *flag.Flag) {
		if !slices.Contains(localFlags, f.Name) {
			set = append(set, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	return set
}

// String names the command, the version, the date and the machine.
func (o Origin) String() string {
	command := "`make bench NAME=" + o.name + "`"
	if len(o.flags) > 0 {
		command += " (`" + strings.Join(o.flags, " ") + "`)"
	}
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return fmt.Sprintf("%s, Chronik %s, %s: %d cores, Linux %s, %s, %s; load average %s before and %s after.\n",
		command, o.version, time.Now().UTC().Format(time.DateOnly), o.cores, strings.TrimSpace(string(kernel)),
		runtime.GOARCH, runtime.Version(), o.loadBefore, LoadAverage())
}

// comparable reports whether a recorded section had the same workload and as many cores. Ratios depend on both.
func (o Origin) comparable(section string) bool {
	recorded := originLine.FindStringSubmatch(section)
	if recorded == nil || recorded[2] != fmt.Sprint(o.cores) {
		return false
	}
	return slices.Equal(workload(recorded[1]), workload(strings.Join(o.flags, " ")))
}

var flagAndValue = regexp.MustCompile(`(?:^| )-([a-z-]+)=\S*`)

// workload returns the flags of a command line that change what is measured.
func workload(commandLine string) (flags []string) {
	for _, match := range flagAndValue.FindAllStringSubmatch(commandLine, -1) {
		if !slices.Contains(neutralFlags, match[1]) {
			flags = append(flags, strings.TrimSpace(match[0]))
		}
	}
	return flags
}

// LoadAverage returns the load of the machine over the last minute.
func LoadAverage() string {
	load, _ := os.ReadFile("/proc/loadavg")
	first, _, _ := strings.Cut(string(load), " ")
	return first
}
