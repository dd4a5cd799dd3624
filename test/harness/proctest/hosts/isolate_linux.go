package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
)

// isolated is set in the environment of a program that runs in namespaces of its own.
const isolated = "TEST_ISOLATED"

// Isolate is called first by a program that uses this package. It runs the program again, in a network and a mount namespace of its own, and ends this
// process with the exit code of that one. There, it returns.
func Isolate() error {
	if os.Getenv(isolated) != "" {
		return prepare()
	}
	if os.Getuid() != 0 {
		return errors.New("network namespaces and mounts need root")
	}
	runtime.LockOSThread() // Pdeathsig is about the thread
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), isolated+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	// With Unshareflags, but not with Cloneflags, mounts do not spread to other namespaces.
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	err := cmd.Run()
	var ended *exec.ExitError
	if errors.As(err, &ended) {
		os.Exit(max(1, ended.ExitCode()))
	}
	if err != nil {
		return err
	}
	os.Exit(0)
	return nil
}

// runtimeDir is where the namespaces of networks and the mounts are; only this program sees what is there.
const runtimeDir = "/run"

func prepare() error {
	if err := syscall.Mount("tmpfs", runtimeDir, "tmpfs", 0, ""); err != nil {
		return fmt.Errorf("mount %s: %w", runtimeDir, err)
	}
	// What is mounted and unmounted here is so for the nodes too, which have namespaces of their own.
	if err := syscall.Mount("", runtimeDir, "", syscall.MS_SHARED, ""); err != nil {
		return fmt.Errorf("share %s: %w", runtimeDir, err)
	}
	return run("ip", "link", "set", "lo", "up")
}

func run(args ...string) error {
	_, err := output(args...)
	return err
}

func output(args ...string) (string, error) {
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%v: %w: %s", args, err, out)
	}
	return string(out), nil
}
