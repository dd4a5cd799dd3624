package config

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
)

// Locates reports whether a property has a part of a node's address for clients.
func Locates(name string) bool {
	return slices.Contains(onePort, name) || name == "listeners" || name == "advertised.listeners" || name == "listener.security.protocol.map"
}

// ClientAddr returns the address at which a client reaches the node that these sources describe: the advertised host, else the
// address to which the node is bound, else localhost. It ignores errors in other properties. Of several listeners it is that of the first
// plaintext one, if there is one.
//
// If the environment describes the node, the client probably runs in the node's container or unit, where the advertised address may
// not be reachable. So an advertised address of the environment is ignored, and with near that of the file too.
func ClientAddr(src Sources, near bool) (string, error) {
	l := &loader{found: Inputs{}, variables: src.Environ}
	if src.File != "" {
		l.file(src.File)
	}
	inYAML := maps.Clone(l.found)
	l.environ(src.Environ)
	l.translate(src.Translator)
	maps.DeleteFunc(l.found, func(name string, in Input) bool { // a default must not conflict with the flags
		return in.Origin.Kind == FromDefault && slices.Contains(onePort, name)
	})
	for _, name := range []string{"advertised.addr", "advertised.listeners"} {
		if in, ok := inYAML[name]; ok {
			l.found[name] = in
		}
		if near || l.found[name].Origin.Kind != FromFile {
			delete(l.found, name)
		}
	}
	l.errs = slices.DeleteFunc(l.errs, func(err error) bool {
		var e *Error
		if !errors.As(err, &e) {
			return false
		}
		if p := variableWithFile(e.Place); p != nil {
			return !Locates(p.Name)
		}
		return e.Name != "" && !Locates(e.Name)
	})
	if slices.ContainsFunc(src.Flags, func(s Setting) bool { return slices.Contains(onePort, s.Name) }) {
		delete(l.found, "listeners") // the flags name a node by its port, whatever else describes one
		delete(l.found, "advertised.listeners")
	}
	l.flags(src.Flags)
	c := &Config{index: map[string]int{}, found: l.found}
	for i, p := range table().broker {
		c.index[p.Name] = i
		v := Value{Property: p}
		if Locates(p.Name) {
			v = l.value(c, p)
		}
		c.values = append(c.values, v)
	}
	if len(l.errs) > 0 {
		return "", l.errs
	}
	if e := c.completeListeners(); e != nil {
		return "", c.placed(e)
	}
	at := c.listeners[max(0, slices.IndexFunc(c.listeners, func(l Listener) bool { return l.Protocol == Plaintext && !l.private }))]
	port := cmp.Or(at.told.Port, at.Port)
	if port == 0 {
		return "", &Error{Name: "kafka.port", Why: "with 0 the node picks a free port at startup", Hint: "use the port from the node's log"}
	}
	host := at.told.Host
	if host == "" && !IsWildcard(at.Host) {
		host = at.Host
	}
	return net.JoinHostPort(cmp.Or(host, "localhost"), strconv.Itoa(int(port))), nil
}
