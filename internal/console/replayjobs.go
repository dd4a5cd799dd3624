package console

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/replay"
)

// maxReplays bounds the replays that the console remembers. It exceeds maxScans, so some of them are always idle.
const maxReplays = 200

type replayState string

// A replay passes these states from top to bottom. A stopped replay can run again.
const (
	replayCounting replayState = "counting"
	replayCanceled replayState = "canceled" // before it has written anything
	replayReady    replayState = "ready"
	replayRunning  replayState = "running"
	replayStopped  replayState = "stopped"
	replayDone     replayState = "done"
)

var (
	errNoReplay    = &statusError{http.StatusNotFound, "the console does not know this replay; it may have restarted"}
	errReplayState = &statusError{http.StatusBadRequest, "this replay has already been started or canceled; reload the page"}
)

// replayJob is a replay that continues after its request, so that closing the page does not interrupt it.
type replayJob struct {
	replay.Replay
	ID, Topic string
	SearchURL string
	Created   time.Time
	user      string

	State         replayState
	Counted, Done replay.Progress
	Problem       string
	stop          context.CancelFunc
}

// Active reports whether the job has a goroutine.
func (j replayJob) Active() bool { return j.State == replayCounting || j.State == replayRunning }

// Cursor returns the argument of the replay command's --resume.
func (j replayJob) Cursor() string { return messages.FormatCursor(j.Done.Rest) }

// replayJobs holds the replays of all users, newest first.
type replayJobs struct {
	running sync.WaitGroup

	mu   sync.Mutex // also guards the fields of the jobs
	jobs []*replayJob
}

func (js *replayJobs) locked(do func()) {
	js.mu.Lock()
	defer js.mu.Unlock()
	do()
}

// add forgets the oldest idle job if there is no room. The caller holds mu.
func (js *replayJobs) add(job *replayJob) {
	for i := len(js.jobs) - 1; len(js.jobs) >= maxReplays; i-- {
		if !js.jobs[i].Active() {
			js.jobs = slices.Delete(js.jobs, i, i+1)
		}
	}
	js.jobs = slices.Insert(js.jobs, 0, job)
}

// list returns copies of a user's jobs for a topic.
func (js *replayJobs) list(user, topic string) (list []replayJob) {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, job := range js.jobs {
		if job.user == user && job.Topic == topic {
			list = append(list, *job)
		}
	}
	return list
}

// change calls do under the lock, if the user has a job with that id.
func (js *replayJobs) change(user, id string, do func(*replayJob) error) error {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, job := range js.jobs {
		if job.user == user && job.ID == id {
			return do(job)
		}
	}
	return errNoReplay
}

// wait returns when all jobs are idle. All sessions must have ended, so that none starts later.
func (js *replayJobs) wait() {
	js.locked(func() {}) // a job may be starting
	js.running.Wait()
}
