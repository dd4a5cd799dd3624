package metasync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// Two clusters can mirror each other, as in the failback of only some topics. This file keeps a mirror from copying
// back what its source has copied from this cluster, which would undo each deletion here.

// Copies is what a source has copied from this cluster, and still keeps up to date.
type Copies struct {
	Topics map[string]bool
	// originals has the source's other entries, or is nil if it copies none. Unlike a list of the copies, it also applies
	// to an earlier listing with a copy that the source has removed since.
	originals map[metadata.MirrorEntry]bool
}

func (c Copies) hasEntry(e metadata.MirrorEntry) bool { return c.originals != nil && !c.originals[e] }

// ReadCopies requests a source's copies from the cluster with an ID. Only Chronik responds.
func ReadCopies(ctx context.Context, from *source.Client, ownID string) (Copies, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	describe := &adminv1.DescribeCutoversRequest{SourceClusterId: ownID, OnlyCopies: true}
	resp, err := client.Call(ctx, from, &adminv1.Request{Operation: &adminv1.Request_DescribeCutovers{DescribeCutovers: describe}})
	if err != nil {
		return Copies{}, err
	}
	copies := Copies{Topics: map[string]bool{}}
	for _, t := range resp.GetDescribeCutovers().GetTopics() {
		state := t.GetOrigin().GetState() // release 0.4.0 also lists the topics that are cut over
		copies.Topics[t.GetName()] = state != statePromoted && state != stateFailedOver
	}
	if originals := resp.GetDescribeCutovers().GetOriginals(); originals != nil {
		copies.originals = map[metadata.MirrorEntry]bool{}
		for _, e := range originals.GetEntries() {
			copies.originals[metadata.MirrorEntryOf(e)] = true
		}
	}
	return copies, nil
}

// loopCheck is the state of the requests for the source's copies.
type loopCheck struct {
	found     bool // in the last response
	notBefore time.Time
}

// readCopies returns what the source has copied from this cluster. It must follow the listing that it qualifies.
// Most sources cannot respond, and each rejects the request in its own way, so only an outage counts as an error unless a
// loop is known.
func (p *pass) readCopies(ctx context.Context) (Copies, error) {
	if time.Now().Before(p.loop.notBefore) {
		return Copies{}, nil
	}
	copies, err := ReadCopies(ctx, p.client, p.img.Load().ClusterID())
	switch {
	case err == nil:
		p.loop.found = copies.originals != nil
		return copies, nil
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		p.loop = loopCheck{notBefore: time.Now().Add(deniedRetry)}
	case p.loop.found, isOutage(err), (errors.Is(err, io.EOF) || kgo.IsRetryableBrokerErr(err)) && p.sourceMayMirror(ctx):
		return Copies{}, fmt.Errorf("cannot determine what the source has copied from this cluster: %w", err)
	}
	return Copies{}, nil
}

// sourceMayMirror reports whether the source may have mirrors. Such a source does not close a connection to reject the request.
func (p *pass) sourceMayMirror(ctx context.Context) bool {
	versions, err := p.readVersions(ctx)
	return err != nil || supportsMirrors(versions)
}

func supportsMirrors(versions *kmsg.ApiVersionsResponse) bool {
	return slices.ContainsFunc(versions.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == metadata.MirrorVersion
	})
}

// isOutage reports whether a request has failed because a broker is down or lacks its metadata quorum, or because the
// client cannot authenticate to it. Unlike source.Unreachable, it excludes a closed connection, which may be a rejection.
func isOutage(err error) bool {
	return source.NotConnected(err) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kerr.RequestTimedOut)
}

// dropCopiedTopics removes the source's read-only copies of this cluster's topics from a list of its topics.
func (p *pass) dropCopiedTopics(ctx context.Context, names []string) ([]string, error) {
	if len(names) == 0 {
		return nil, nil
	}
	copies, err := p.readCopies(ctx)
	for _, name := range names {
		if copies.Topics[name] && p.img.Load().TopicByName(name) == nil {
			p.notes.add(note{kind: kindDeleted, topic: name, message: "it was deleted here, and the source has only a read-only copy; " +
				"delete that too, or fail it over there to copy it back"})
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return copies.Topics[name] }), err
}

// dropCopiedEntries keeps a comparison from setting the entries that the source has copied from this cluster.
func (p *pass) dropCopiedEntries(ctx context.Context, c *mirror.Comparison) error {
	if len(c.Overrides) == 0 && !slices.ContainsFunc(c.Changes, func(change mirror.EntryChange) bool { return !change.Remove }) {
		return nil
	}
	copies, err := p.readCopies(ctx)
	c.Changes = slices.DeleteFunc(c.Changes, func(change mirror.EntryChange) bool { return !change.Remove && copies.hasEntry(change.Entry) })
	c.Overrides = slices.DeleteFunc(c.Overrides, func(o mirror.Override) bool { return copies.hasEntry(o.Entry) })
	c.Restored = slices.DeleteFunc(c.Restored, copies.hasEntry)
	return err
}
