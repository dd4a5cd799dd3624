package console

import (
	"bufio"
	"cmp"
	"fmt"
	"mime"
	"net/http"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/console/view"
)

const (
	// maxScans bounds the searches, live views, exports and replays of all users, and thereby the console's memory.
	maxScans      = 32
	progressEvery = 200 * time.Millisecond
)

func (r *request) messages() (any, error) { return r.topicPage("messages") }

// scan is a search as the query of a URL specifies it.
type scan struct {
	messages.Search
	live        bool
	partitions  []int32
	ranges      []messages.Range
	unavailable []int32
}

func (r *request) newScan() (*scan, error) {
	s := &scan{live: r.get("order") == "live"}
	s.NewestFirst, s.Limit = r.get("order") != "oldest", pageSize
	from, errFrom := r.position("from", "start")
	until, errUntil := r.position("until", "end")
	partitions, errPartitions := r.partitionList()
	filter, errFilter := r.criteria().Compile()
	decoder, errDecoder := r.decoder()
	reader, errReader := messages.NewReader(r.ctx, r.kafka, r.topic, r.form.Has("committed"))
	err := cmp.Or(errFrom, errUntil, errPartitions, errFilter, errDecoder, errReader)
	if err != nil {
		return nil, err
	}
	s.Query, s.partitions = messages.Query{Reader: reader, Decoder: decoder, Filter: filter}, partitions
	if s.live {
		from, until = client.OffsetSpec{Kind: client.FromEnd, N: pageSize}, client.OffsetSpec{Kind: client.AtEnd}
	}
	if s.ranges, s.unavailable, err = reader.Ranges(r.ctx, partitions, from, until); err != nil {
		return nil, err
	}
	if cursor := r.get("cursor"); cursor != "" && !s.live {
		s.ranges, err = messages.Resume(s.ranges, cursor)
	}
	return s, err
}

// requireLeaders fails if the scan would skip partitions.
func (s *scan) requireLeaders() error {
	if len(s.unavailable) > 0 {
		return fmt.Errorf("partition %s has no leader; select other partitions, or try again later", client.IDs(s.unavailable))
	}
	return nil
}

func (r *request) decoder() (*serde.Decoder, error) {
	return r.schemas.WithChoices(r.get("key-as"), r.get("value-as"), r.get("headers-as"))
}

func (r *request) criteria() messages.Criteria {
	c := messages.Criteria{In: r.get("in"), Tombstones: r.form.Has("tombstones")}
	switch term := r.form.Get("q"); {
	case term == "":
	case r.get("by") == "regexp":
		c.Regexp = term
	case r.get("by") == "field":
		c.Fields = []string{term}
	default:
		c.Text = term
	}
	return c
}

// admitScan enforces the limit of concurrent scans.
func (s *Server) admitScan() (release func(), _ error) {
	select {
	case s.scans <- struct{}{}:
		return func() { <-s.scans }, nil
	default:
		return nil, statusErrorf(http.StatusTooManyRequests, "the console is running its limit of %d searches; stop one, or try again later", maxScans)
	}
}

func (r *request) withScan(use func(*scan) error) error {
	release, err := r.server.admitScan()
	if err != nil {
		return err
	}
	defer release()
	s, err := r.newScan()
	if err != nil {
		return err
	}
	return use(s)
}

// results is the data of the template "results".
type results struct {
	messages.Progress
	State       string // running, live, done or failed
	Filtered    bool
	Elapsed     time.Duration
	Unavailable []int32
	Cursor      string
	Warnings    []string
	Problem     string
}

// search streams the state of a search as server-sent events of HTML. The browser cancels it by disconnecting.
func (r *request) search(w http.ResponseWriter) error {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // for nginx
	state := results{State: "running"}
	err := r.withScan(func(s *scan) error { return r.reportProgress(w, s, &state) })
	if r.ctx.Err() != nil {
		return nil
	}
	if state.State = "done"; err != nil {
		state.State, state.Problem = "failed", explain(err).Message
	}
	r.sendResults(w, state)
	return nil
}

func (r *request) reportProgress(w http.ResponseWriter, s *scan, state *results) error {
	const keepAlive = 15 * time.Second
	state.Warnings = s.Filter.Warnings()
	if state.Filtered, state.Unavailable = s.Filter != nil, s.unavailable; s.live {
		state.State = "live"
	}
	start, finished := time.Now(), make(chan error, 1)
	go func() {
		err := s.Run(r.ctx, s.ranges)
		if err == nil && s.live {
			err = s.Follow(r.ctx, s.partitions, s.ranges)
		}
		finished <- err
	}()
	for {
		select {
		case err := <-finished:
			if state.Progress, state.Elapsed = s.Progress(), time.Since(start); err == nil {
				state.Cursor = messages.FormatCursor(s.Rest(s.ranges))
			}
			return err
		case <-time.After(progressEvery):
			if p, elapsed := s.Progress(), time.Since(start); p.Covered != state.Covered || state.Elapsed == 0 || elapsed-state.Elapsed > keepAlive {
				state.Progress, state.Elapsed = p, elapsed
				r.sendResults(w, *state)
			}
		}
	}
}

// sendResults ignores a failed write, which cancels the request's context.
func (r *request) sendResults(w http.ResponseWriter, state results) {
	html, err := r.server.view.Render("results", view.Page{Topic: r.topic, Query: r.form, ReadOnly: r.server.config.ReadOnly, Data: state})
	if err != nil {
		r.server.config.Logger.Error("cannot render search results", "error", err)
		return
	}
	fmt.Fprintf(&transfer{w: w}, "data: %s\n\n", strings.NewReplacer("\n", "\ndata: ", "\r", " ").Replace(string(html)))
}

// transfer sends each write immediately, and fails if the browser stops receiving.
type transfer struct {
	w       http.ResponseWriter
	started bool
}

func (t *transfer) Write(p []byte) (int, error) {
	t.started = true
	control := http.NewResponseController(t.w)
	_ = control.SetWriteDeadline(time.Now().Add(transferTimeout))
	defer control.SetWriteDeadline(time.Time{})
	n, err := t.w.Write(p)
	return n, cmp.Or(err, control.Flush())
}

func (r *request) export(w http.ResponseWriter) error {
	return r.withScan(func(s *scan) error {
		out := &transfer{w: w}
		buffered := bufio.NewWriterSize(out, 64<<10)
		write, err := messages.NewExporter(buffered, r.get("format"))
		if err = cmp.Or(err, s.requireLeaders()); err != nil {
			return err
		}
		if format := r.get("format"); format != "" {
			attach(w, r.topic+"-decoded."+format)
		} else {
			attach(w, r.topic+".jsonl")
			s.Query = s.WithoutDisplay()
		}
		err = s.Export(r.ctx, write, s.ranges)
		if err == nil {
			err = buffered.Flush()
		}
		if err != nil && out.started {
			panic(http.ErrAbortHandler) // the browser must not take a partial file for a complete one
		}
		if err != nil {
			w.Header().Del("Content-Disposition")
		}
		return err
	})
}

func attach(w http.ResponseWriter, filename string) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": filename}))
}
