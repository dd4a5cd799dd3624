// Package mirrors creates, describes and cuts over mirrors, as a client.
package mirrors

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// timeout returns the timeout of a request, or 0 for the broker's default.
func timeout(ctx context.Context) int32 {
	if _, ok := ctx.Deadline(); !ok {
		return 0
	}
	return client.MillisLeft(ctx)
}

// OldProducerRisk explains why a cluster that may have old producers rejects Create, and OldProducerRemedy what to do.
const (
	OldProducerRisk = "a producer that started before an import, a restore, a clone, the upgrade from 0.3.0 or earlier, " +
		"or a cutover from another source can have the producer ID of mirrored records, and lose writes"
	OldProducerRemedy = "restart such producers, if there are any, and confirm that with --producers-restarted"
)

// Create creates a mirror. It sets the request's timeout, unless it has one.
func Create(ctx context.Context, cl kmsg.Requestor, req *adminv1.CreateMirrorRequest) (*adminv1.CreateMirrorResponse, error) {
	req.TimeoutMs = cmp.Or(req.TimeoutMs, timeout(ctx))
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_CreateMirror{CreateMirror: req}})
	return resp.GetCreateMirror(), err
}

// Alter replaces the selection and the rate limit of a mirror.
func Alter(ctx context.Context, cl kmsg.Requestor, m *clusterv1.Mirror) error {
	req := &adminv1.AlterMirrorRequest{Mirror: m, TimeoutMs: timeout(ctx)}
	_, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_AlterMirror{AlterMirror: req}})
	return err
}

// Delete deletes a mirror whose topics are all cut over.
func Delete(ctx context.Context, cl kmsg.Requestor, name string) error {
	req := &adminv1.DeleteMirrorRequest{Mirror: name, TimeoutMs: timeout(ctx)}
	_, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_DeleteMirror{DeleteMirror: req}})
	return err
}

// Change changes the state of some topics of a mirror, or of all. It does not wait for a cutover.
func Change(ctx context.Context, cl kmsg.Requestor, name string, action clusterv1.ChangeMirror_Action, topics ...string) error {
	req := &adminv1.ChangeMirrorRequest{Mirror: name, Action: action, Topics: topics, TimeoutMs: timeout(ctx)}
	_, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_ChangeMirror{ChangeMirror: req}})
	return err
}

// Describe returns the state of a mirror. The error is kerr.ResourceNotFound if it does not exist.
func Describe(ctx context.Context, cl kmsg.Requestor, name string) (*adminv1.MirrorDescription, error) {
	if name == "" {
		return nil, client.Invalidf("the name of the mirror is empty")
	}
	list, err := health.DescribeMirrors(ctx, cl, name)
	if err != nil {
		return nil, err
	}
	if len(list) != 1 {
		return nil, errors.New("the broker's response does not describe the mirror")
	}
	return list[0], nil
}

// Origins returns the origins of the mirrored topics by name, without contacting other nodes.
func Origins(ctx context.Context, cl kmsg.Requestor) (map[string]*Origin, error) {
	req := &adminv1.DescribeMirrorsRequest{WithoutStatus: true}
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_DescribeMirrors{DescribeMirrors: req}})
	origins := map[string]*Origin{}
	for _, d := range resp.GetDescribeMirrors().GetMirrors() {
		for _, described := range d.GetTopics() {
			t := topicOf(d.GetMirror(), described)
			origins[t.Name] = &Origin{
				Mirror: d.GetMirror().GetName(), SourceClusterID: d.GetMirror().GetSourceClusterId(), State: t.State, ReadOnly: !t.Writable(),
			}
		}
	}
	return origins, err
}

// Reverse plans a failback, and starts it if the request accepts it. It sets the request's timeout.
func Reverse(ctx context.Context, cl kmsg.Requestor, req *adminv1.ReverseMirrorRequest) (*adminv1.ReverseMirrorResponse, error) {
	req.TimeoutMs = timeout(ctx)
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_ReverseMirror{ReverseMirror: req}})
	return resp.GetReverseMirror(), err
}

// Undo plans to make topics copies of their source again, and starts that if the request accepts it. It sets the
// request's timeout.
func Undo(ctx context.Context, cl kmsg.Requestor, req *adminv1.UndoCutoverRequest) (*adminv1.ReverseMirrorResponse, error) {
	req.TimeoutMs = timeout(ctx)
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_UndoCutover{UndoCutover: req}})
	return resp.GetReverseMirror(), err
}

// PreviewResync describes the schema changes that the resync of some topics causes.
func PreviewResync(ctx context.Context, cl kmsg.Requestor, name string, topics []string) ([]string, error) {
	req := &adminv1.ResyncMirrorRequest{Mirror: name, Topic: topics[0], PreviewTopics: topics, TimeoutMs: timeout(ctx)}
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_ResyncMirror{ResyncMirror: req}})
	return Texts(resp.GetResyncMirror().GetSchemaChanges()), err
}

// Resync deletes a stopped topic and copies it again. Without accept, it only checks that this is possible.
func Resync(ctx context.Context, cl kmsg.Requestor, name, topic string, accept bool) error {
	req := &adminv1.ResyncMirrorRequest{Mirror: name, Topic: topic, Accept: accept, TimeoutMs: timeout(ctx)}
	_, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_ResyncMirror{ResyncMirror: req}})
	return err
}

// maxThrottledAttempts covers the delay that follows a burst under Kafka's default quota window, several times.
const maxThrottledAttempts = 10

// WaitOutQuota sends a request for the source with a timeout, and repeats it while a quota of the source uses up that time.
func WaitOutQuota[T any](ctx context.Context, limit time.Duration, send func(context.Context) (T, error)) (T, error) {
	for attempt := 1; ; attempt++ {
		limited, cancel := context.WithTimeout(ctx, limit)
		result, err := send(limited)
		cancel()
		if !errors.Is(err, kerr.ThrottlingQuotaExceeded) || attempt == maxThrottledAttempts {
			return result, err
		}
	}
}

// Inspect reads the source's metadata through a broker. It sets the request's timeout.
func Inspect(ctx context.Context, cl kmsg.Requestor, req *adminv1.InspectSourceRequest) (*adminv1.InspectSourceResponse, error) {
	req.TimeoutMs = timeout(ctx)
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_InspectSource{InspectSource: req}})
	return resp.GetInspectSource(), err
}

// Read fetches the source's records through a broker. It sets the request's timeout.
func Read(ctx context.Context, cl kmsg.Requestor, req *adminv1.ReadSourceRequest) (*adminv1.ReadSourceResponse, error) {
	req.TimeoutMs = timeout(ctx)
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_ReadSource{ReadSource: req}})
	return resp.GetReadSource(), err
}
