package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/console/view"
)

const (
	maxFormBytes = 16 << 20
	// transferTimeout bounds the wait for a browser that has stopped sending or receiving.
	transferTimeout = time.Minute
)

// request is an authenticated request.
type request struct {
	*session
	server *Server
	ctx    context.Context // also done when the session ends
	topic  string          // from the path
	form   url.Values      // the query, and the body of an action
}

// serve authenticates a request and calls handle.
func (s *Server) serve(r *http.Request, handle func(*request) error) error {
	session, err := s.authenticate(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(session.alive, cancel)()
	err = handle(&request{session: session, server: s, ctx: ctx, topic: r.PathValue("topic"), form: r.URL.Query()})
	if s.config.Access == ByPassword && errors.Is(err, kerr.SaslAuthenticationFailed) { // the password was changed or deleted
		session.end()
		return errSignedOut
	}
	return err
}

// limit applies the configured timeout to the rest of the request.
func (r *request) limit() (cancel context.CancelFunc) {
	r.ctx, cancel = context.WithTimeout(r.ctx, r.server.config.Timeout)
	return cancel
}

// page is a template with the function that loads its data.
type page struct {
	template, section string
	load              func(*request) (any, error)
}

func (s *Server) page(p page) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		frame := s.frame(r, p.section)
		var err error
		if s.config.Access == ByToken && frame.Query.Has("token") {
			err = s.redeemToken(w, r)
		} else {
			err = s.serve(r, func(r *request) (err error) {
				defer r.limit()()
				frame.User = r.user
				if frame.Data, err = p.load(r); err == nil {
					s.render(w, http.StatusOK, p.template, frame)
				}
				return err
			})
		}
		if err != nil {
			s.renderError(w, frame, err)
		}
	}
}

// stream returns the handler of a response without a time limit. write returns an error only before it has written.
func (s *Server) stream(write func(*request, http.ResponseWriter) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := s.serve(r, func(r *request) error { return write(r, w) }); err != nil {
			s.renderError(w, s.frame(r, "Topics"), err)
		}
	}
}

func (s *Server) frame(r *http.Request, section string) view.Page {
	return view.Page{
		Section: section, Topic: r.PathValue("topic"), Query: r.URL.Query(), Version: s.config.Version,
		ReadOnly: s.config.ReadOnly, CanSignOut: s.config.Access != Anonymous,
		HasRegistry: s.config.Decoder.Registry != nil || s.config.RegistryOf != nil,
	}
}

func (s *Server) renderError(w http.ResponseWriter, frame view.Page, err error) {
	explained, name := explain(err), "error"
	if frame.Data = explained; explained == errSignedOut {
		frame.Section, frame.Topic, frame.Data, name = "Sign in", "", s.config.Access == ByPassword, "sign-in"
	}
	s.render(w, explained.Status, name, frame)
}

func (s *Server) render(w http.ResponseWriter, status int, name string, data any) {
	html, err := s.view.Render(name, data)
	if err != nil {
		s.config.Logger.Error("cannot render page", "template", name, "error", err)
		http.Error(w, "The console cannot render this page; see its log.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(html) // fails only if the browser has left
}

// action changes the cluster.
type action func(*request) (outcome, error)

// outcome tells the browser what to do after an action.
type outcome struct {
	Notice   string `json:"notice,omitempty"`
	Location string `json:"location,omitempty"`
	Reload   bool   `json:"reload,omitempty"`
}

func noticef(format string, args ...any) outcome {
	return outcome{Notice: fmt.Sprintf(format, args...)}
}

func (s *Server) action(act action) http.HandlerFunc {
	return func(w http.ResponseWriter, raw *http.Request) {
		var result outcome
		err := s.serve(raw, func(r *request) (err error) {
			if s.config.ReadOnly {
				return errReadOnly
			}
			if err := parseForm(w, raw, maxFormBytes); err != nil {
				return err
			}
			r.form = raw.Form
			defer r.limit()()
			if result, err = act(r); err == nil {
				r.monitor.Invalidate()
			}
			return err
		})
		s.respond(w, result, err)
	}
}

// respond sends the outcome of an action as JSON, or the HTML that the form shows instead.
func (s *Server) respond(w http.ResponseWriter, result outcome, err error) {
	switch question, asks := errors.AsType[*confirmation](err); {
	case asks:
		s.render(w, http.StatusConflict, "confirmation", question)
	case err != nil:
		explained := explain(err)
		s.render(w, explained.Status, "problem", explained.Message)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(result)
	}
}
