package text

import (
	"os/exec"
	"testing"
)

func TestAShellReadsAWordUnchanged(t *testing.T) {
	const plain = "/mnt/disk-1/größe_2.d"
	if got := ShellWord(plain); got != plain {
		t.Errorf("an ordinary path became %s", got)
	}
	for _, s := range []string{"", plain, "a b", "$(echo x);`echo y`", `it's "a\b"`, "~", "#*{a,b}!", "a\nb\tc", "\xff\u202e"} {
		got, err := exec.CommandContext(t.Context(), "bash", "-c", "printf '[%s]' "+ShellWord(s)+" end").Output()
		if err != nil || string(got) != "["+s+"][end]" {
			t.Errorf("the shell read %q as %q: %v", s, got, err)
		}
	}
}
