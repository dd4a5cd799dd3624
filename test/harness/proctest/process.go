package proctest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// Process supervises a program that can be stopped and launched again. All its runs append to one log. Its
// methods are safe for concurrent use.
type Process struct {
	LogFile string

	mu   sync.Mutex
	cmd  *exec.Cmd     // nil unless it is running
	done chan struct{} // closed when the last run has exited
	err  error         // the result of that run
}

// Launch starts cmd, unless the process is running. Output that cmd does not redirect goes to LogFile.
func (p *Process) Launch(cmd *exec.Cmd) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(p.LogFile), 0o755); err != nil {
		return err
	}
	log, err := os.OpenFile(p.LogFile, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	if cmd.Stderr == nil {
		cmd.Stderr = log
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	done := make(chan struct{})
	p.cmd, p.done = cmd, done
	go func() {
		err := cmd.Wait()
		p.mu.Lock()
		p.cmd, p.err = nil, err
		p.mu.Unlock()
		close(done)
	}()
	return nil
}

// Running reports whether the process has been launched and has not exited.
func (p *Process) Running() bool { return p.Pid() != 0 }

// Pid returns the process ID, or 0 if the process is not running.
func (p *Process) Pid() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// Signal sends s to the process, if it is running.
func (p *Process) Signal(s os.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		_ = p.cmd.Process.Signal(s) // it may just have exited
	}
}

// Wait waits until the process has exited, and returns the result of its last run.
func (p *Process) Wait() error {
	p.mu.Lock()
	done := p.done
	p.mu.Unlock()
	if done == nil {
		return nil
	}
	<-done
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// Kill9 sends SIGKILL and waits until the process has exited.
func (p *Process) Kill9() {
	p.Signal(os.Kill)
	_ = p.Wait()
}

// Stop sends SIGTERM and waits until the process has exited.
func (p *Process) Stop() error {
	p.Signal(syscall.SIGTERM) // SIGINT is ignored where the tests run in the background of a script
	return p.Wait()
}

// Log returns the whole log.
func (p *Process) Log() string {
	text, err := os.ReadFile(p.LogFile)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// LogTail returns the last lines of the log.
func (p *Process) LogTail(lines int) string {
	all := strings.Split(p.Log(), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
