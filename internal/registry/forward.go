package registry

import (
	"cmp"
	"context"
	"errors"
	"io"
	"mime"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/socket"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/security/audit"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

// mediaTypes are those of requests and responses, in the order of preference.
var mediaTypes = []string{"application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.o.CORS.respond(w, r) {
		return
	}
	began := time.Now()
	ctx, cancel := s.contextOf(r)
	defer cancel()
	resp, err := s.forward(w, r.WithContext(ctx))
	if size := int64(len(resp.GetBody())); size > smallBody {
		if s.responses.TryAcquire(size) {
			defer s.responses.Release(size)
		} else {
			err = errBusy
		}
	}
	if rejection, final := errors.AsType[*state.Error](err); final {
		resp = rejected(rejection)
	} else if err != nil {
		message := "The schema registry is unavailable: " + err.Error() + ". " + retryAdvice(r)
		resp = rejected(&state.Error{Code: state.CodeUnavailable, Message: message})
	}
	s.requests.WithLabelValues(strconv.Itoa(int(resp.GetStatus()))).Inc()
	s.duration.Observe(time.Since(began).Seconds())

	accepted := slices.IndexFunc(mediaTypes, func(t string) bool { return strings.Contains(r.Header.Get("Accept"), t) })
	w.Header().Set("Content-Type", mediaTypes[max(accepted, 0)])
	w.Header().Set("Content-Length", strconv.Itoa(len(resp.GetBody())))
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if resp.GetStatus() == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="SchemaRegistry", charset="UTF-8"`)
	}
	w.WriteHeader(int(resp.GetStatus()))
	_, _ = w.Write(resp.GetBody()) // the client has left
}

// retryAdvice returns what to do after a request with an unknown outcome.
func retryAdvice(r *http.Request) string {
	_, vars, _ := match(r.Method, pathOf(r)) // an unknown path has no variables
	if n, err := parseVersion(vars["version"]); r.Method == http.MethodDelete && err == nil && n == state.Latest {
		return "The deletion may still take effect, and repeating it would then delete another version. " +
			"Check 'chronik-server cluster status', and then delete the version by its number."
	}
	return "Retry later. If that fails too, check 'chronik-server cluster status'."
}

// pathOf returns the escaped path. EscapedPath alone would turn %2F into a slash if the path also has a character that should have
// been escaped.
func pathOf(r *http.Request) string { return cmp.Or(r.URL.RawPath, r.URL.EscapedPath()) }

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// halfCloseGrace is how long a read continues after package http has canceled it. A client such as nc in a health check closes
// its side of the connection, but still waits for the response.
const halfCloseGrace = stopTimeout / 2

func (s *Server) contextOf(r *http.Request) (context.Context, context.CancelFunc) {
	if !isRead(r) {
		return context.WithTimeout(r.Context(), s.o.Timeout)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), s.o.Timeout)
	stop := context.AfterFunc(r.Context(), func() { time.AfterFunc(halfCloseGrace, cancel) })
	return ctx, func() {
		stop()
		cancel()
	}
}

func (s *Server) forward(w http.ResponseWriter, r *http.Request) (*registryv1.Response, error) {
	ctx := r.Context()
	select {
	case <-s.o.Ready:
	case <-ctx.Done():
		return nil, errors.New("the node is starting")
	}
	caller, err := s.identify(r)
	if err != nil {
		return nil, err
	}
	path := pathOf(r)
	if _, _, err := match(r.Method, path); err != nil {
		return nil, err // also without a leader, because serializers probe for paths
	}
	req := &registryv1.Request{
		Method: r.Method, Path: []byte(path), Query: []byte(queryOf(r)), Caller: caller,
		ExternalTopic: s.o.ExternalTopic, StartupLevel: string(s.o.Level),
	}
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		release, err := s.admitBody(r)
		if err != nil {
			return nil, err
		}
		defer release()
		if req.Body, err = readBody(w, r); err != nil {
			return nil, err
		}
	}
	return s.o.Call(ctx, req, s.gateOf(r, caller.GetAddress()))
}

// gateOf bounds the concurrent calls to the leader, and shares them among the clients' addresses.
func (s *Server) gateOf(r *http.Request, address string) Gate {
	calls := s.writes
	if isRead(r) {
		calls = s.reads
	}
	return func(attempt func() error) error {
		if _, err := calls.Take(r.Context(), address); err != nil {
			return errBusy
		}
		defer calls.Give()
		// After a stall of this node, the client may have repeated its change elsewhere, and made later ones. Package http cancels
		// the context too late.
		if conn, ok := r.Context().Value(connKey{}).(net.Conn); ok && !isRead(r) && socket.PeerClosed(conn) {
			return errors.New("the client has closed its connection")
		}
		return attempt()
	}
}

// javaParameter requests Protobuf texts that Confluent's Java client can parse. No text of an edition suits all clients: Java
// rejects the edition, and Go rejects its features in proto2.
const javaParameter = "java"

// javaScriptParameter means that the client gives the map entries in a Protobuf descriptor no message index.
const javaScriptParameter = "javascript"

// queryOf adds the parameter for the client's language. The first value of a parameter applies, so a client can override it.
// Early releases of Confluent's JavaScript client send only the name of their HTTP library.
func queryOf(r *http.Request) string {
	switch {
	case strings.Contains(r.UserAgent(), "Java/"):
		return r.URL.RawQuery + "&" + javaParameter + "=true"
	case strings.HasPrefix(r.Header.Get("Confluent-Client-Version"), "javascript/"), strings.HasPrefix(r.UserAgent(), "axios/"):
		return r.URL.RawQuery + "&" + javaScriptParameter + "=true"
	}
	return r.URL.RawQuery
}

func (s *Server) identify(r *http.Request) (*registryv1.Caller, error) {
	if s.crossOrigin.Check(r) != nil && !s.o.CORS.allowsChange(r) {
		return nil, state.Errorf(codeForbidden, "The registry accepts no changes from the web pages of other sites; "+
			"allow them with registry.access.control.allow.origin and registry.access.control.allow.methods.")
	}
	who := audit.Who{Listener: config.RegistryListener}
	who.Address, _, _ = net.SplitHostPort(r.RemoteAddr)
	if s.o.Authenticate != nil {
		if err := s.o.Authenticate(r, &who); errors.Is(err, ErrUnauthenticated) {
			return nil, state.Errorf(http.StatusUnauthorized, "Unauthorized: %v.", err)
		} else if err != nil {
			return nil, err
		}
	}
	caller := &registryv1.Caller{User: []byte(who.User), Address: who.Address, NoAuthorizer: s.o.Authorization == nil}
	if a := s.o.Authorization; a != nil {
		caller.SuperUser, caller.AllowIfNoAcl = slices.Contains(a.SuperUsers, principalOf(who.User)), a.AllowIfNoACL
	}
	return caller, nil
}

var errBodyTooLarge = state.Errorf(http.StatusRequestEntityTooLarge, "The request body exceeds %d MiB.", maxBody>>20)

// admitBody checks the headers of a body, and reserves its memory.
func (s *Server) admitBody(r *http.Request) (release func(), _ error) {
	mediaType, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // an invalid type counts as none
	size := r.ContentLength
	switch {
	case mediaType != "" && mediaType != "application/octet-stream" && !slices.Contains(mediaTypes, mediaType):
		return nil, state.Errorf(http.StatusUnsupportedMediaType, "HTTP 415 Unsupported Media Type; send Content-Type: application/json.")
	case size > maxBody:
		return nil, errBodyTooLarge
	case size < 0:
		size = maxBody
	case size <= smallBody:
		return func() {}, nil
	}
	if s.bodies.Acquire(r.Context(), size) != nil {
		return nil, errBusy
	}
	return func() { s.bodies.Release(size) }, nil
}

func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, errBodyTooLarge
	} else if err != nil {
		return nil, state.Errorf(http.StatusBadRequest, "Cannot read the request body: %v.", err)
	}
	return body, nil
}
