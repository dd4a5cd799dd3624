package rig

import (
	"fmt"
	"regexp"
)

// Filter is a flag that selects measurements whose names match a regular expression. The zero value selects all.
type Filter struct {
	pattern *regexp.Regexp
	matched bool
	names   []string
}

// String implements flag.Value.
func (f *Filter) String() string {
	if f.pattern == nil {
		return ""
	}
	return f.pattern.String()
}

// Set implements flag.Value.
func (f *Filter) Set(pattern string) (err error) {
	f.pattern, err = regexp.Compile(pattern)
	return err
}

// Selects reports whether the measurement of that name is to run.
func (f *Filter) Selects(name string) bool {
	f.names = append(f.names, name)
	selected := f.pattern == nil || f.pattern.MatchString(name)
	f.matched = f.matched || selected
	return selected
}

// Err returns an error if the pattern has matched no name, because a run that measured nothing must not pass.
func (f *Filter) Err() error {
	if f.pattern == nil || f.matched {
		return nil
	}
	return fmt.Errorf("nothing was measured: %q matches none of the names %q", f, f.names)
}
