// Package floor is a broker that serves as a yardstick: a lower bound for what one Kafka broker can cost on this machine.
// It parses Produce 3-8 and Fetch 4-11 by hand, checks the CRC, patches the base offset, writes and replies; no index, no recovery.
package floor

import (
	"crypto/tls"
	"flag"
	"hash/crc32"
	"net"
	"net/http"
	_ "net/http/pprof"
	"os"
	"sync"
)

var flags = flag.NewFlagSet("floor", flag.ExitOnError)

var (
	addr     = flags.String("addr", "127.0.0.1:19092", "")
	dir      = flags.String("dir", "/tmp/floor-broker", "")
	fmode    = flags.String("fetch", "raw", "raw (rawconn sendfile, header MSG_MORE), readfrom (TCPConn.ReadFrom), copy (pread into buffer, one write)")
	syncMode = flags.String("sync", "none", "none, each, group")
	coalesce = flags.Bool("coalesce", true, "hold responses while more whole requests are buffered")
	prealloc = flags.Int64("prealloc", 0, "fallocate this many bytes at a time")
	nocrc    = flags.Bool("nocrc", false, "")
	nowrite  = flags.Bool("nowrite", false, "")
	pprof    = flags.String("pprof", "", "")
	rbuf     = flags.Int("rbuf", 256<<10, "connection read buffer")
	alloc    = flags.Bool("alloc", false, "a new buffer for each request")
	handoff  = flags.Bool("handoff", false, "append through a goroutine for each partition")
	useKmsg  = flags.Bool("kmsg", false, "decode and encode produce by kmsg")
	batchw   = flags.Bool("batchw", false, "one pwritev for all the whole requests buffered (single topic-partition each)")
	secure   = flags.String("tls", "", "a file with a key and its certificate: connections are encrypted by crypto/tls, and fetches are copied")
	window   = flags.Int64("window", 0, "wrap the file after this many bytes, 0 never (keeps page cache hot)")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Main serves until the process is killed.
func Main(args []string) error {
	_ = flags.Parse(args) // it exits on an error
	os.MkdirAll(*dir, 0o755)
	if *pprof != "" {
		go http.ListenAndServe(*pprof, nil)
	}
	if *syncMode == "group" {
		gc.cond = sync.NewCond(&gc.mu)
		go gc.run()
	}
	l, err := net.Listen("tcp", *addr)
	if err != nil {
		return err
	}
	var config *tls.Config
	if *secure != "" {
		pair, err := tls.LoadX509KeyPair(*secure, *secure)
		if err != nil {
			return err
		}
		config = &tls.Config{Certificates: []tls.Certificate{pair}, DynamicRecordSizingDisabled: true}
		*fmode = "copy"
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		tc := c.(*net.TCPConn)
		rc, _ := tc.SyscallConn()
		cc := &conn{c: tc, rc: rc, in: make([]byte, *rbuf)}
		if config != nil {
			cc.c = tls.Server(tc, config)
		}
		go cc.serve()
	}
}
