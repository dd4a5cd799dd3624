package rig

import (
	"fmt"
	"strings"
)

// Filter is a flag that selects measurements by a part of their names; all of them if it is not given.
type Filter struct {
	part    string
	matched bool
	names   []string
}

func (f *Filter) String() string { return f.part }

// Set is that of flag.Value.
func (f *Filter) Set(part string) error {
	f.part = part
	return nil
}

// Selects reports whether the measurement of that name is to run.
func (f *Filter) Selects(name string) bool {
	f.names = append(f.names, name)
	selected := strings.Contains(name, f.part)
	f.matched = f.matched || selected
	return selected
}

// Err is an error if no name was selected: a run that has measured nothing must not pass for one that met all limits.
func (f *Filter) Err() error {
	if f.matched {
		return nil
	}
	return fmt.Errorf("nothing was measured: %q is in none of the names %q", f.part, f.names)
}
