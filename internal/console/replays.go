package console

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/replay"
	"github.com/chronik-stream/chronik/internal/console/view"
)

type replaysPage struct {
	topicPage
	Jobs []replayJob
}

func (r *request) replays() (any, error) {
	t, err := r.topicPage("replays")
	return replaysPage{t, r.server.replays.list(r.user, r.topic)}, err
}

// countReplay creates a job for all pages of a search. The job writes nothing until the user has confirmed its count.
func (r *request) countReplay() (outcome, error) {
	r.form.Del("cursor")
	s, err := r.newScan()
	if err == nil {
		err = s.requireLeaders()
	}
	if err != nil {
		return outcome{}, err
	}
	route, err := replay.NewRoute(r.ctx, r.kafka, r.topic, r.get("to"), r.get("partitioning"))
	if err != nil {
		return outcome{}, err
	}
	topicURL := r.server.view.URL("/topics/" + r.topic)
	job := &replayJob{
		Replay: replay.Replay{Query: s.Query, Route: route, Timeout: r.server.config.Timeout},
		ID:     rand.Text(), Topic: r.topic, SearchURL: topicURL + view.Page{Query: r.form}.With("to", "", "partitioning", ""),
		Created: time.Now(), user: r.user, Done: replay.Progress{Rest: s.ranges},
	}
	r.server.replays.locked(func() {
		if err = r.launch(job, replayCounting, r.count); err == nil {
			r.server.replays.add(job)
		}
	})
	return outcome{Location: topicURL + "/replays"}, err
}

func (r *request) startReplay() (outcome, error) {
	return noticef("Started the replay"), r.server.replays.change(r.user, r.get("id"), func(job *replayJob) error {
		if job.State != replayReady && job.State != replayStopped {
			return errReplayState
		}
		records := client.Plural(max(job.Counted.Copied-job.Done.Copied, 0), "record")
		if err := r.confirm(job.Route.To, "Replay", fmt.Sprintf("This writes %s to %s, and cannot be undone.", records, job.Route.To)); err != nil {
			return err
		}
		return r.launch(job, replayRunning, r.copy)
	})
}

func (r *request) stopReplay() (outcome, error) {
	return noticef("Stopped the replay"), r.server.replays.change(r.user, r.get("id"), func(job *replayJob) error {
		if job.stop(); job.State == replayReady {
			job.State = replayCanceled
		}
		return nil
	})
}

// launch runs a phase of a job until the user stops it or the session ends. The caller holds the lock of the jobs.
func (r *request) launch(job *replayJob, state replayState, phase func(context.Context, *replayJob) (replayState, error)) error {
	if r.alive.Err() != nil {
		return errSignedOut
	}
	release, err := r.server.admitScan()
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(r.alive)
	job.State, job.Problem, job.stop = state, "", stop
	r.server.replays.running.Go(func() {
		defer release()
		defer stop()
		next, err := phase(ctx, job)
		r.server.replays.locked(func() {
			switch job.State = next; {
			case err == nil:
			case !errors.Is(err, context.Canceled):
				job.Problem = explain(err).Message
			case r.alive.Err() != nil:
				job.Problem = "the session that ran this replay has ended"
			}
		})
	})
	return nil
}

// reportingTo returns the job's replay, which publishes its progress in a field of the job.
func (r *request) reportingTo(job *replayJob, field *replay.Progress) replay.Replay {
	run := job.Replay
	run.Report = func(p replay.Progress) { r.server.replays.locked(func() { *field = p }) }
	return run
}

func (r *request) count(ctx context.Context, job *replayJob) (replayState, error) {
	if _, err := r.reportingTo(job, &job.Counted).Count(ctx, job.Done.Rest); err != nil {
		return replayCanceled, err
	}
	return replayReady, nil
}

// copy logs its result, because the console forgets its jobs when it exits.
func (r *request) copy(ctx context.Context, job *replayJob) (replayState, error) {
	log := r.server.config.Logger.With("user", r.user, "from", job.Topic, "to", job.Route.To)
	log.Info("started replay", "records", job.Counted.Copied)
	done, err := r.reportingTo(job, &job.Done).Run(ctx, r.kafka, job.Done)
	if err != nil {
		log.Warn("stopped replay", "written", done.Copied, "in_doubt", done.InDoubt, "resume", job.Cursor(), "error", err)
		return replayStopped, err
	}
	log.Info("completed replay", "written", done.Copied)
	return replayDone, nil
}
