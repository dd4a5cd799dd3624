package command

import (
	"math"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// LimitMemory sets the memory limit of the garbage collector, unless the environment has, and returns the limit.
func LimitMemory(bytes int64, environ []string) string {
	if !slices.ContainsFunc(environ, func(s string) bool { return strings.HasPrefix(s, "GOMEMLIMIT=") && s != "GOMEMLIMIT=" }) && bytes > 0 {
		debug.SetMemoryLimit(bytes)
	}
	if n := debug.SetMemoryLimit(-1); n < math.MaxInt64 {
		return strconv.FormatInt(n, 10)
	}
	return "none"
}
