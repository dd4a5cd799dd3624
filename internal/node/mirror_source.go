package node

import (
	"os"

	"github.com/chronik-stream/chronik/internal/mirror/source"
)

func (n *Node) newMirrorSources() *source.Sources {
	return source.New(source.Options{
		NodeID: n.cfg.NodeID, Locate: n.cfg.MirrorSourceFile, ReadFile: n.readStore, Environ: os.Environ(),
		Dial: n.env.DialSource, Logger: n.loggers.Logger("mirror"),
	})
}
