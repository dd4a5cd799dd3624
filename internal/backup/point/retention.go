package point

import (
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// Retention has the settings that decide which records a topic deletes. The zero value means that they are unknown.
type Retention struct {
	Policy        string
	Millis, Bytes int64 // negative for no limit
}

// RetentionOf returns the retention in a topic's settings.
func RetentionOf(t config.Topic) Retention {
	return Retention{Policy: strings.Join(t.CleanupPolicy, ","), Millis: t.RetentionMillis, Bytes: t.RetentionBytes}
}

// Preserving returns the topic settings that keep other from deleting records that r retains. It omits a limit that is
// lower in r, because a restore must not delete more than the operator of the new cluster expects.
func (r Retention) Preserving(other Retention) map[string]string {
	settings := map[string]string{}
	if r == (Retention{}) {
		return settings
	}
	if r.Policy != other.Policy {
		settings["cleanup.policy"] = r.Policy
	}
	if exceeds(r.Millis, other.Millis) {
		settings["retention.ms"] = strconv.FormatInt(r.Millis, 10)
	}
	if exceeds(r.Bytes, other.Bytes) {
		settings["retention.bytes"] = strconv.FormatInt(r.Bytes, 10)
	}
	return settings
}

func exceeds(limit, other int64) bool { return other >= 0 && (limit < 0 || limit > other) }

func (r Retention) message() *backupv1.Retention {
	if r == (Retention{}) {
		return nil
	}
	return &backupv1.Retention{CleanupPolicy: r.Policy, Ms: r.Millis, Bytes: r.Bytes}
}

func retentionOf(m *backupv1.Retention) Retention {
	return Retention{Policy: m.GetCleanupPolicy(), Millis: m.GetMs(), Bytes: m.GetBytes()}
}
