package adminhttp

import (
	"errors"
	"net/http"
)

// Errors of Options.Admit.
var (
	// ErrLogin: the client must say who it is.
	ErrLogin = errors.New("authentication required: use HTTP Basic with a user name and password, or a client certificate")
	// ErrForbidden: it is known, and has no right to that.
	ErrForbidden = errors.New("permission denied for this user")
)

// guarded returns a handler that answers those whom Options.Admit lets in.
func (o *Options) guarded(profiles bool, next http.Handler) http.Handler {
	if o.Admit == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := o.Admit(r, profiles)
		if err == nil {
			next.ServeHTTP(w, r)
			return
		}
		code := http.StatusServiceUnavailable
		switch {
		case errors.Is(err, ErrLogin):
			w.Header().Set("WWW-Authenticate", `Basic realm="chronik", charset="UTF-8"`)
			code = http.StatusUnauthorized
		case errors.Is(err, ErrForbidden):
			code = http.StatusForbidden
		}
		http.Error(w, err.Error(), code)
	})
}
