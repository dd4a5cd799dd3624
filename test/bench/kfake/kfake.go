// Package kfake runs franz-go's kfake with its file mode, as a process that can be measured.
package kfake

import (
	"flag"
	"net"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/twmb/franz-go/pkg/kfake"
)

// Main serves until the process receives a signal.
func Main(args []string) error {
	flags := flag.NewFlagSet("kfake", flag.ExitOnError)
	addr := flags.String("addr", "127.0.0.1:0", "where it listens")
	dir := flags.String("dir", "", "where its files go")
	_ = flags.Parse(args) // it exits on an error
	return run(*addr, *dir)
}

func run(addr, dir string) error {
	_, p, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}
	port, err := strconv.Atoi(p)
	if err != nil {
		return err
	}
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(port), kfake.DataDir(dir))
	if err != nil {
		return err
	}
	defer c.Close()
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, os.Interrupt, syscall.SIGTERM)
	<-stop
	return nil
}
