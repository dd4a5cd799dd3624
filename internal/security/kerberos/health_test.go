package kerberos

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/problem"
)

func TestKeytabProblemsNeedNoClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newEntry(broker, 1, aes256)
		f := newFixture(t, key)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go f.Run(ctx)
		for _, step := range []struct {
			content          []byte
			failure, warning string
		}{
			{content: []byte("text"), warning: "is corrupt"},
			{content: marshalKeytab(t, key)},
			{content: marshalKeytab(t, newEntry(alice, 1, aes256)), failure: "has no key for"},
			{content: []byte("text"), failure: "rejects all Kerberos clients"},
			{content: marshalKeytab(t, key)},
		} {
			check(t, os.WriteFile(f.options.Keytab, step.content, 0o600))
			time.Sleep(keytabCheckInterval)
			synctest.Wait()
			failures, warnings := problem.Summarize(f.Problems("listener A"))
			matches := func(got []string, want string) bool {
				return (len(got) == 0) == (want == "") && strings.Contains(fmt.Sprint(got), want)
			}
			if !matches(failures, step.failure) || !matches(warnings, step.warning) {
				t.Errorf("got %q and %q, want %q and %q", failures, warnings, step.failure, step.warning)
			}
		}
	})
}
