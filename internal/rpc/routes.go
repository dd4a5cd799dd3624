package rpc

import (
	"slices"
	"sync"
)

// route is one way to reach a node: a name from the book, and the address that is dialed for it.
type route struct{ name, address string }

// routes remembers which routes lead to a node. An accepted connection proves nothing: a proxy, a hung process
// or another node may be listening at an address that the node has left. Only a response from the node confirms
// a route.
type routes struct {
	mu        sync.Mutex
	reached   route   // where the node last responded; its address is an IP address
	likeliest string  // the book's first name at that time
	failed    []route // accepted a connection, but the node did not respond there
}

// attempt is a connection whose peer is not verified yet.
type attempt struct {
	route
	remote    string // the IP address and port that were connected
	likeliest string // the book's first name
}

// order returns the routes for the next dial. The route that worked last comes first, unless the book has
// learned a better name since. Its IP address follows its name, in case the name does not resolve.
//
// Failed routes are omitted rather than put last, because they would still win against a name that is slow to
// resolve.
func (r *routes) order(names []string) []route {
	r.mu.Lock()
	defer r.mu.Unlock()
	begin := 0
	if names[0] == r.likeliest {
		begin = max(slices.Index(names, r.reached.name), 0)
	}
	var all []route
	for _, name := range slices.Concat(names[begin:], names[:begin]) {
		all = append(all, route{name, name})
		if r.reached.name == name && r.reached.address != name {
			all = append(all, r.reached)
		}
	}
	rest := slices.DeleteFunc(slices.Clone(all), func(w route) bool { return slices.Contains(r.failed, w) })
	if len(rest) == 0 {
		r.failed = nil
		return all
	}
	return rest
}

// confirm records that the node has responded on a connection.
func (r *routes) confirm(a attempt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reached, r.likeliest, r.failed = route{a.name, a.remote}, a.likeliest, nil
}

// fail records that the node has not responded on a connection.
func (r *routes) fail(a attempt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.failed, a.route) {
		r.failed = append(r.failed, a.route)
	}
}

// retryFailed gives the failed routes another chance, after none of the others could be connected.
func (r *routes) retryFailed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = nil
}
