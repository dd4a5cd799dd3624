package console

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestSessionsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ss := newSessions(time.Second)
		defer ss.close()
		idle, _ := ss.start("a", nil, nil)
		busy, _ := ss.start("a", nil, nil)
		time.Sleep(time.Minute)
		for age := time.Minute; age < sessionLifetime; age += time.Hour {
			if ss.find(busy) == nil || age > sessionIdle && ss.find(idle) != nil {
				t.Fatalf("the wrong session is alive after %v", age)
			}
			time.Sleep(time.Hour)
		}
		if ss.find(busy) != nil || len(ss.byID) != 0 {
			t.Error("a session has outlived its lifetime")
		}
	})
}

func TestOneUserCannotTakeAllSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ss := newSessions(time.Second)
		defer ss.close()
		for range maxSessions {
			if id, err := ss.start("greedy", nil, nil); ss.find(id) == nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		for i := maxSessionsPerUser; i <= maxSessions; i++ {
			if _, err := ss.start(strconv.Itoa(i), nil, nil); (err == nil) != (i < maxSessions) {
				t.Fatalf("with %d sessions: %v", i, err)
			}
		}
	})
}
