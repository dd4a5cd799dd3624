package console

import (
	"crypto/subtle"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/serde"
)

const (
	// maxSignIns and failedSignInDelay limit the rate at which passwords can be guessed.
	maxSignIns        = 4
	failedSignInDelay = 500 * time.Millisecond
	maxSignInBytes    = 16 << 10
)

// authenticate returns the session of a request.
func (s *Server) authenticate(r *http.Request) (*session, error) {
	if s.config.Access == Anonymous {
		shared, err := s.sessions.sharedConnection(r.Context(), s.config.Connect)
		return &session{connection: shared, user: s.config.User, schemas: s.config.Decoder, alive: s.sessions.alive}, err
	}
	if found := s.findSession(r); found != nil {
		return found, nil
	}
	return nil, errSignedOut
}

func (s *Server) findSession(r *http.Request) *session {
	for _, cookie := range r.CookiesNamed(s.cookie(r, "").Name) {
		if found := s.sessions.find(cookie.Value); found != nil {
			return found
		}
	}
	return nil
}

// cookie has the port in its name, because browsers share cookies among the ports of a host.
func (s *Server) cookie(r *http.Request, id string) *http.Cookie {
	return &http.Cookie{
		Name: "chronik-session" + (&url.URL{Host: r.Host}).Port(), Value: id, Path: s.config.BasePath + "/",
		HttpOnly: true, SameSite: http.SameSiteLaxMode,
		Secure: r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https:") || r.Header.Get("X-Forwarded-Proto") == "https",
	}
}

// redeemToken exchanges the token for a session, and removes it from the address bar.
func (s *Server) redeemToken(w http.ResponseWriter, r *http.Request) error {
	if subtle.ConstantTimeCompare([]byte(r.URL.Query().Get("token")), []byte(s.token)) != 1 {
		return errSignedOut
	}
	if err := s.Connect(r.Context()); err != nil {
		return err
	}
	if err := s.startSession(w, r, s.config.User, nil); err != nil {
		return err
	}
	http.Redirect(w, r, s.view.URL("/"), http.StatusSeeOther)
	return nil
}

func (s *Server) startSession(w http.ResponseWriter, r *http.Request, user string, cl *kgo.Client) error {
	if replaced := s.findSession(r); replaced != nil {
		replaced.end()
	}
	schemas := *s.config.Decoder
	if s.config.RegistryOf != nil { // with a separate cache, because the registry decides which schemas a user may read
		registry, err := s.config.RegistryOf(user, r.PostFormValue("password"))
		if err != nil {
			return err
		}
		schemas.Registry = serde.NewRegistry(registry)
	}
	id, err := s.sessions.start(user, cl, &schemas)
	if err == nil {
		http.SetCookie(w, s.cookie(r, id))
	}
	return err
}

func (s *Server) signIn(w http.ResponseWriter, r *http.Request) {
	cl, err := s.checkPassword(w, r)
	if err != nil {
		s.respond(w, outcome{}, err)
		return
	}
	user := r.PostFormValue("user")
	if err = s.startSession(w, r, user, cl); err != nil {
		cl.Close()
	} else {
		s.config.Logger.Info("user signed in", "user", user, "address", r.RemoteAddr)
	}
	s.respond(w, outcome{Reload: true}, err)
}

func (s *Server) checkPassword(w http.ResponseWriter, r *http.Request) (*kgo.Client, error) {
	if s.config.Access != ByPassword {
		return nil, errNoPage
	}
	if err := parseForm(w, r, maxSignInBytes); err != nil {
		return nil, err
	}
	select {
	case s.signIns <- struct{}{}:
		defer func() { <-s.signIns }()
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	cl, err := s.config.SignIn(r.Context(), r.PostFormValue("user"), r.PostFormValue("password"))
	if err != nil {
		// The name is not logged: it may be a password that was typed into the wrong field.
		s.config.Logger.Warn("sign-in failed", "address", r.RemoteAddr, "error", err)
		time.Sleep(failedSignInDelay)
		return nil, statusErrorf(http.StatusForbidden, "%v", err)
	}
	return cl, nil
}

func (s *Server) signOut(w http.ResponseWriter, r *http.Request) {
	if found := s.findSession(r); found != nil {
		found.end()
	}
	expired := s.cookie(r, "")
	expired.MaxAge = -1
	http.SetCookie(w, expired)
	s.respond(w, outcome{Location: s.view.URL("/")}, nil)
}
