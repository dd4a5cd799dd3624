package admin

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// A person is asked for passwords at a terminal, once for each, and nobody sees them there.
func TestPasswordsAtATerminal(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-256", "admin", "hidden"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	keyboard, in := terminal(t)
	screen := make(chan string, 1)
	go func() {
		seen, _ := io.ReadAll(io.LimitReader(keyboard, 1)) // what the terminal shows of what is typed
		screen <- string(seen)
	}()
	for _, tt := range []struct {
		args    []string
		answers []string // question and answer in turn
		code    int
		want    string
	}{
		{[]string{"create", "alice"}, []string{"password for admin: ", "hidden", "new password for alice: ", "secret", "repeat the password: ", "secret"}, 0, "created alice, for SCRAM-SHA-256, SCRAM-SHA-512\n"},
		{[]string{"passwd", "alice"}, []string{"password for admin: ", "hidden", "new password for alice: ", "secret", "repeat the password: ", "sacred"}, 1, "the passwords do not match; nothing was changed"},
		{[]string{"list"}, []string{"password for admin: ", ""}, 2, "no password was entered"},
	} {
		asked, questions := io.Pipe()
		var out bytes.Buffer
		code := make(chan int, 1)
		go func() {
			code <- run(context.Background(), command.Env{In: in, Out: &out, Err: questions}, append(append([]string{"user"}, tt.args...), "-b", cluster.ListenAddrs()[0], "-X", "user=admin")...)
			questions.Close()
		}()
		for i := 0; i < len(tt.answers); i += 2 {
			var text bytes.Buffer
			for !strings.HasSuffix(text.String(), tt.answers[i]) {
				if _, err := io.CopyN(&text, asked, 1); err != nil {
					t.Fatalf("no %q: %v: %s", tt.answers[i], err, &text)
				}
			}
			fmt.Fprintln(keyboard, tt.answers[i+1])
		}
		rest, _ := io.ReadAll(asked)
		if c := <-code; c != tt.code || !strings.Contains(out.String()+string(rest), tt.want) {
			t.Errorf("%s: exit code %d: %s%s, want %d, %s", tt.args, c, &out, rest, tt.code, tt.want)
		}
	}
	fmt.Fprintln(keyboard, "end")
	if seen := <-screen; seen != "e" {
		t.Errorf("the terminal has shown %q first", seen)
	}
}
