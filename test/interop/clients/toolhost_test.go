package clients

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/kafka"
)

// toolHost is a JVM that runs one of Kafka's tools at a time; see java/kafka/ToolHost.java. It exits when its input
// closes, and hence with the test binary.
type toolHost struct {
	cmd       *exec.Cmd
	requests  io.Writer
	responses *bufio.Reader
}

// idleHosts is shared by all tests. A command starts another host only if none is idle.
var idleHosts = make(chan *toolHost, 16)

func acquireHost(t *testing.T) (*toolHost, error) {
	select {
	case host := <-idleHosts:
		return host, nil
	default:
	}
	cmd := javaCommand(context.Background(), t, kafka.Server, "ToolHost")
	cmd.Stderr = os.Stderr
	requests, inErr := cmd.StdinPipe()
	responses, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	return &toolHost{cmd, requests, bufio.NewReader(responses)}, cmd.Start()
}

func (h *toolHost) release() {
	select {
	case idleHosts <- h:
	default:
		h.kill()
	}
}

func (h *toolHost) kill() {
	_ = h.cmd.Process.Kill()
	_ = h.cmd.Wait()
}

// call returns the fields of the response to a request. If it fails, the host has exited.
func (h *toolHost) call(ctx context.Context, request []string) ([]string, error) {
	keep := context.AfterFunc(ctx, func() { _ = h.cmd.Process.Kill() })
	_, writeErr := fmt.Fprintln(h.requests, strings.Join(request, "\t"))
	line, readErr := h.responses.ReadString('\n')
	response := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
	if !keep() || readErr != nil || len(response) != 3 {
		h.kill()
		return nil, errors.Join(fmt.Errorf("the host of the tools responded %q", line), ctx.Err(), writeErr, readErr)
	}
	return response, nil
}

// tool runs one of Kafka's tools and returns what it printed. Its warnings and errors go to stderr. The error is
// nil if the exit code is 0.
func tool(ctx context.Context, t *testing.T, stdin, name string, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	host, err := acquireHost(t)
	if err != nil {
		t.Fatal(err)
	}
	response, err := host.call(ctx, append([]string{base64.StdEncoding.EncodeToString([]byte(stdin)), toolClasses[name]}, args...))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	host.release()
	out, outErr := base64.StdEncoding.DecodeString(response[1])
	errs, errsErr := base64.StdEncoding.DecodeString(response[2])
	if err := errors.Join(outErr, errsErr); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	if response[0] != "0" {
		err = fmt.Errorf("exit code %s", response[0])
	}
	return string(out), string(errs), err
}
