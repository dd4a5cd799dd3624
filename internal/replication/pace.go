package replication

import "time"

const (
	// catchUpTime is how long one response may occupy the disk of a replica that is catching up. The records
	// that producers wait for go to the same disk.
	catchUpTime = 20 * time.Millisecond
	// catchUpPatience is the interval at which catchUpTime doubles, so that a replica catches up on any disk.
	catchUpPatience = 30 * time.Second
)

// pace is the adaptive fetch size of a stream that is catching up.
type pace struct {
	bytes, most int
	began       time.Time
}

func newPace(most int, now time.Time) pace { return pace{bytes: leastShare, most: most, began: now} }

// took adapts the fetch size to the time that the disk took for a response's records.
func (p *pace) took(bytes int, d time.Duration, now time.Time) {
	if bytes == 0 {
		return
	}
	may := catchUpTime << min(now.Sub(p.began)/catchUpPatience, 10)
	fits := float64(bytes) * float64(may) / float64(max(d, time.Millisecond))
	p.bytes = max(leastShare, min(int(fits), 2*p.bytes, p.most))
}
