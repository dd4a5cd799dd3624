package config

import (
	"fmt"
	"strconv"
	"strings"
)

// Special values of the settings of tiered topics.
const (
	sameAsRetention      = -2 // local.retention.*
	sameAsLocalRetention = -1 // remote.copy.lag.*
)

// LocalRetention returns how long and how much a tiered partition keeps on disk. A negative value means no limit.
func (t *Topic) LocalRetention() (millis, bytes int64) {
	return substitute(t.LocalRetentionMillis, sameAsRetention, t.RetentionMillis),
		substitute(t.LocalRetentionBytes, sameAsRetention, t.RetentionBytes)
}

// UploadsImmediately reports whether the closed segments of a tiered topic are uploaded without a delay.
func (t *Topic) UploadsImmediately() bool {
	millis, bytes := t.CopyLag()
	return !t.RemoteLogCopyDisable && (millis == 0 || bytes == 0)
}

// CopyLag returns the age of a closed segment, and the bytes after it, at which it is uploaded. A negative value
// means no limit.
func (t *Topic) CopyLag() (millis, bytes int64) {
	millis, bytes = t.LocalRetention()
	return substitute(t.RemoteCopyLagMillis, sameAsLocalRetention, millis),
		substitute(t.RemoteCopyLagBytes, sameAsLocalRetention, bytes)
}

func substitute(value, special, replacement int64) int64 {
	if value == special {
		return replacement
	}
	return value
}

// CheckTiering returns an error if a change of a topic's own settings breaks a rule of tiered storage (KIP-405 and
// KIP-950). For a new topic, before is nil.
func CheckTiering(defaults Topic, before, after map[string]string) *Error {
	const enable = "remote.storage.enable"
	switch t := defaults.With(after); {
	case t.RemoteStorageEnable && t.Compacted():
		return &Error{Name: enable, Value: "true", Why: "compacted topics cannot be tiered", Hint: "use cleanup.policy=delete"}
	case t.RemoteStorageEnable:
		return t.checkLocalRetention("")
	case defaults.With(before).RemoteStorageEnable && !t.RemoteLogDeleteOnDisable:
		return &Error{
			Name: enable, Why: "disabling tiered storage deletes the remote records",
			Hint: "to confirm, also set remote.log.delete.on.disable=true; to keep them and stop uploads, set remote.log.copy.disable=true instead",
		}
	}
	return nil
}

// FitLocalRetention returns the overrides that a tiered topic needs to pass CheckTiering's comparisons, which a change of
// the defaults can break. Each makes a limit follow the next larger one, so the total retention is unchanged.
func FitLocalRetention(t Topic) map[string]string {
	overrides := map[string]string{}
	for t.RemoteStorageEnable {
		conflict := t.checkLocalRetention("")
		if conflict == nil || overrides[conflict.Name] != "" {
			break
		}
		follow := sameAsRetention
		if strings.HasPrefix(conflict.Name, "remote.copy.lag.") {
			follow = sameAsLocalRetention
		}
		overrides[conflict.Name] = strconv.Itoa(follow)
		t = t.With(overrides)
	}
	return overrides
}

// checkLocalRetention requires copy lag <= local retention <= retention. The names in errors start with prefix.
func (t *Topic) checkLocalRetention(prefix string) *Error {
	localMillis, localBytes := t.LocalRetention()
	for _, l := range []struct {
		unit              string
		total, local, lag int64
	}{
		{"bytes", t.RetentionBytes, localBytes, t.RemoteCopyLagBytes},
		{"ms", t.RetentionMillis, localMillis, t.RemoteCopyLagMillis},
	} {
		total := fmt.Sprintf("%sretention.%s=%d", prefix, l.unit, l.total)
		local := &Error{Name: prefix + "local.retention." + l.unit, Value: strconv.FormatInt(l.local, 10)}
		switch {
		case l.total >= 0 && (l.local < 0 || l.local > l.total):
			local.Why, local.Hint = "retains more than "+total, "use at most that value, or -2 to follow it"
			return local
		case t.RemoteLogCopyDisable && l.local != l.total:
			local.Why, local.Hint = "must equal "+total+" while remote.log.copy.disable is true", "set it to -2"
			return local
		case l.local >= 0 && l.lag > l.local:
			return &Error{
				Name: prefix + "remote.copy.lag." + l.unit, Value: strconv.FormatInt(l.lag, 10),
				Why: fmt.Sprintf("exceeds the effective %s=%d", local.Name, l.local), Hint: "use at most that value, or -1 to follow it",
			}
		}
	}
	return nil
}
