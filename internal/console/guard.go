package console

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// ServeHTTP rejects requests that another site has caused, and routes the others.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	base := s.config.BasePath
	switch {
	case r.URL.Path == "/healthz" || r.URL.Path == base+"/healthz":
		fmt.Fprintln(w, "ok")
	case !s.allowsHost(r.Host):
		http.Error(w, "The console does not serve this host name. Start it with --allowed-host to add the name.", http.StatusForbidden)
	case !s.allowsOrigin(r):
		http.Error(w, "The console rejects requests from other sites. Behind a proxy, start it with --allowed-host and the public name.", http.StatusForbidden)
	case !strings.HasPrefix(r.URL.Path, base+"/"):
		http.Redirect(w, r, base+"/", http.StatusSeeOther)
	default:
		s.routes.ServeHTTP(w, r)
	}
}

// allowsHost defeats DNS rebinding, which needs a name that the attacker controls.
func (s *Server) allowsHost(host string) bool {
	name := hostname(host)
	if addr, err := netip.ParseAddr(name); err == nil && (addr.IsLoopback() || s.config.Access != ByToken) {
		return true
	}
	return name == "localhost" || slices.ContainsFunc(s.config.AllowedHosts, func(allowed string) bool { return hostname(allowed) == name })
}

func hostname(host string) string { return strings.ToLower((&url.URL{Host: host}).Hostname()) }

// allowsOrigin admits the console's own pages, and links from elsewhere. Unlike http.CrossOriginProtection, it also
// covers GET, which can start a long scan.
func (s *Server) allowsOrigin(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		return r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Dest") == "document"
	}
	origin := r.Header.Get("Origin")
	if origin == "" {
		return r.Method == http.MethodGet || r.Method == http.MethodHead
	}
	_, host, ok := strings.Cut(origin, "://")
	same := func(other string) bool { return strings.EqualFold(host, other) }
	return ok && (same(r.Host) || slices.ContainsFunc(s.config.AllowedHosts, same))
}
