package health

import "github.com/chronik-stream/chronik/internal/platform/problem"

// fail adds problems that the check has detected itself.
func (s *Status) fail(messages ...string) {
	for _, message := range messages {
		s.found = append(s.found, problem.Problem{Message: message})
	}
}

// warn is like fail, for a problem that leaves the cluster healthy.
func (s *Status) warn(message string) {
	s.found = append(s.found, problem.Problem{Message: message, Warning: true})
}

// render sets Problems, Warnings and Healthy.
func (s *Status) render() {
	failures, warnings := problem.Summarize(s.found)
	s.Problems = append([]string{}, failures...) // JSON shows an empty list, not null
	s.Warnings = append([]string{}, warnings...)
	s.Healthy = len(failures) == 0
}

// TolerateRemote turns the problems of the object store and of mirrors into warnings. Replicas restart and catch up
// without either, and a rolling restart is a remedy for wrong credentials, so these problems must not stop one.
func (s *Status) TolerateRemote() {
	for i, p := range s.found {
		if p.Kind == problem.ObjectStore || p.Kind == problem.Mirror {
			s.found[i].Warning = true
		}
	}
	s.render()
}
