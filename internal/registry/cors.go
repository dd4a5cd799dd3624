package registry

import (
	"mime"
	"net/http"
	"slices"
	"strings"
)

// CORS selects the web pages that may use the registry from a browser. The zero value allows none.
type CORS struct {
	// Origins may each have one * for any text. Only those other than * alone may send credentials.
	Origins []string
	// Methods and Headers are what such a page may send; * allows all. ExposedHeaders are what it may read.
	Methods, Headers, ExposedHeaders []string
}

const preflightSeconds = "1800"

// allows reports whether an origin is listed, and whether it is trusted with the browser's credentials.
func (c *CORS) allows(origin string) (allowed, trusted bool) {
	for _, pattern := range c.Origins {
		before, after, hasWildcard := strings.Cut(pattern, "*")
		rest, hasPrefix := strings.CutPrefix(origin, before)
		if origin != "" && hasPrefix && strings.HasSuffix(rest, after) && (hasWildcard || rest == "") {
			allowed = true
			trusted = trusted || pattern != "*"
		}
	}
	return allowed, trusted
}

func listed(list []string, item string) bool {
	return slices.ContainsFunc(list, func(entry string) bool { return entry == "*" || strings.EqualFold(entry, item) })
}

// allowsChange reports whether a request from another site may change the registry. A browser sends a POST of other media
// types without a preflight request, and with the user's credentials.
func (c *CORS) allowsChange(r *http.Request) bool {
	allowed, trusted := c.allows(r.Header.Get("Origin"))
	mediaType, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // an invalid type counts as none
	preflighted := r.Method != http.MethodPost || slices.Contains(mediaTypes, mediaType)
	return allowed && (trusted || preflighted) && listed(c.Methods, r.Method)
}

// respond sets the CORS headers of a response. It completes a preflight request, which has no credentials, and reports that.
func (c *CORS) respond(w http.ResponseWriter, r *http.Request) (done bool) {
	if len(c.Origins) == 0 {
		return false
	}
	header, origin := w.Header(), r.Header.Get("Origin")
	header.Add("Vary", "Origin")
	allowed, trusted := c.allows(origin)
	if !allowed {
		return false
	}
	header.Set("Access-Control-Allow-Origin", origin)
	if trusted {
		header.Set("Access-Control-Allow-Credentials", "true")
	}
	method := r.Header.Get("Access-Control-Request-Method")
	if r.Method != http.MethodOptions || method == "" {
		if len(c.ExposedHeaders) > 0 {
			header.Set("Access-Control-Expose-Headers", strings.Join(c.ExposedHeaders, ","))
		}
		return false
	}
	header.Set("Access-Control-Allow-Methods", expand(c.Methods, method))
	header.Set("Access-Control-Allow-Headers", expand(c.Headers, r.Header.Get("Access-Control-Request-Headers")))
	header.Set("Access-Control-Max-Age", preflightSeconds)
	w.WriteHeader(http.StatusOK)
	return true
}

// expand replaces a list that has * with what was requested, because browsers take * literally beside credentials.
func expand(list []string, requested string) string {
	if slices.Contains(list, "*") {
		return requested
	}
	return strings.Join(list, ",")
}
