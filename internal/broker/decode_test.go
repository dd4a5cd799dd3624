package broker

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// sizeOf is how much memory the slices, strings and structs below v take.
func sizeOf(v reflect.Value) (n int64) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			n = int64(v.Elem().Type().Size()) + sizeOf(v.Elem())
		}
	case reflect.String:
		n = int64(v.Len())
	case reflect.Struct:
		for i := range v.NumField() {
			n += sizeOf(v.Field(i))
		}
	case reflect.Slice:
		n = int64(v.Cap()) * int64(v.Type().Elem().Size())
		if k := v.Type().Elem().Kind(); k == reflect.Struct || k == reflect.String || k == reflect.Slice {
			for i := range v.Len() {
				n += sizeOf(v.Index(i))
			}
		}
	}
	return n
}

// TestElementBytes: no element of a request that kmsg decodes is larger than the memory that is taken from the account for it.
func TestElementBytes(t *testing.T) {
	var visit func(reflect.Type) int
	most := 0
	visit = func(v reflect.Type) (n int) { // returns the size of what the pointers in v refer to
		switch v.Kind() {
		case reflect.Pointer:
			return int(v.Elem().Size()) + visit(v.Elem())
		case reflect.Struct:
			for i := range v.NumField() {
				if v.Field(i).IsExported() {
					n += visit(v.Field(i).Type)
				}
			}
		case reflect.Slice:
			most = max(most, int(v.Elem().Size())+visit(v.Elem()))
		}
		return n
	}
	for _, r := range apis() {
		if most = 0; r.raw == nil {
			visit(reflect.TypeOf(kmsg.RequestForKey(r.key)))
		}
		if most > elementBytes(r.key) {
			t.Errorf("an element of %s takes %d bytes, not %d", r.name, most, elementBytes(r.key))
		}
	}
}

// TestLargeRequestsDoNotWaitForEachOther: many clients send a large request each. All are answered, although each request holds memory
// while it waits for the memory to serve it.
func TestLargeRequestsDoNotWaitForEachOther(t *testing.T) {
	names := func() kmsg.Request {
		req := kmsg.NewPtrMetadataRequest()
		for i := range 5000 {
			mt := kmsg.NewMetadataRequestTopic()
			mt.Topic = kmsg.StringPtr(fmt.Sprintf("%0200d", i))
			req.Topics = append(req.Topics, mt)
		}
		return req
	}
	partitions := func() kmsg.Request {
		req := fetchOf(topicRef{name: "nobody"}, 0)
		for i := range int32(40_000) {
			rp := req.Topics[0].Partitions[0]
			rp.Partition = i + 1
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, rp)
		}
		return req
	}
	for name, large := range map[string]func() kmsg.Request{"decoded": names, "raw": partitions} {
		t.Run(name, func(t *testing.T) {
			if name == "raw" && testing.Short() {
				t.Skip("it is long")
			}
			inBox(t, func(t *testing.T, b *box) {
				account := b.broker.opts.Memory
				busy := account.Limit()
				account.Force(busy) // so that all have come before there is any
				var answered sync.WaitGroup
				for range 50 {
					c := b.dial()
					answered.Go(func() { c.send(large(), 8)() })
				}
				time.Sleep(100 * time.Millisecond)
				account.Give(busy)
				answered.Wait()
				synctest.Wait()
				wantEqual(t, "memory taken", account.Used(), 0)
			})
		})
	}
}

// TestLargeBodies are served as small ones are: in order, whatever kind of row.
func TestLargeBodies(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		const many = 1500 // partitions or topics: more than decodeFreely bytes
		b.topic("t", many)
		b.groupTopic()
		c := b.dial()
		list := kmsg.NewPtrListOffsetsRequest()
		rt := kmsg.NewListOffsetsRequestTopic()
		rt.Topic = "t"
		for i := range many {
			rp := kmsg.NewListOffsetsRequestTopicPartition()
			rp.Partition, rp.Timestamp = int32(i), -1
			rt.Partitions = append(rt.Partitions, rp)
		}
		list.Topics = append(list.Topics, rt)
		meta := kmsg.NewPtrMetadataRequest()
		for i := range many {
			mt := kmsg.NewMetadataRequestTopic()
			mt.Topic = kmsg.StringPtr(fmt.Sprint("topic-", i))
			meta.Topics = append(meta.Topics, mt)
		}
		fetch := kmsg.NewPtrOffsetFetchRequest()
		fetch.Group = "g"
		ft := kmsg.NewOffsetFetchRequestTopic()
		ft.Topic, ft.Partitions = "t", make([]int32, 3*many)
		fetch.Topics = append(fetch.Topics, ft)
		meta.AllowAutoTopicCreation = false

		var all bytes.Buffer
		conn := c.conn
		c.conn = &keptBack{Conn: conn, to: &all}
		reads := []func() kmsg.Response{c.send(list, 5), c.send(meta, 8), c.send(fetch, 5), c.send(list, 5)}
		c.conn = conn
		go conn.Write(all.Bytes()) // the responses are read meanwhile: they are more than is on its way at a time
		wantEqual(t, "ListOffsets", len(reads[0]().(*kmsg.ListOffsetsResponse).Topics[0].Partitions), many)
		wantEqual(t, "Metadata", len(reads[1]().(*kmsg.MetadataResponse).Topics), many)
		wantEqual(t, "OffsetFetch", len(reads[2]().(*kmsg.OffsetFetchResponse).Topics[0].Partitions), 3*many)
		wantEqual(t, "ListOffsets", len(reads[3]().(*kmsg.ListOffsetsResponse).Topics[0].Partitions), many)
		synctest.Wait() // a request gives its memory back after the response
		wantEqual(t, "memory taken", b.broker.opts.Memory.Used(), 0)

		// A body that cannot be decoded, and a frame that would take more than there is.
		for _, size := range []int{100_000, int(b.broker.opts.Memory.Limit()/decodeShare) + 1} {
			c := b.dial()
			frame := make([]byte, size)
			copy(frame, []byte{0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0, 0x10})
			go c.conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(size)), frame...)) // is not read to its end
			if !c.closed() {
				t.Errorf("%d bytes of nothing were served", size)
			}
		}
		synctest.Wait()
		wantEqual(t, "memory taken", b.broker.opts.Memory.Used(), 0)
	})
}

// TestRequestsAreAsLongAsTheSettingAllows: a consumer of thousands of partitions sends requests of more than a megabyte, and fetches of
// more than eight.
func TestRequestsAreAsLongAsTheSettingAllows(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		const topics = 300
		name := func(i int) string { return strings.Repeat("0", 30_000) + fmt.Sprint(i) }
		c := b.dial()
		list, fetch := kmsg.NewPtrListOffsetsRequest(), fetchOf(topicRef{}, 0)
		fetch.Topics = nil
		for i := range topics {
			rt := kmsg.NewListOffsetsRequestTopic()
			rt.Topic, rt.Partitions = name(i), make([]kmsg.ListOffsetsRequestTopicPartition, 1)
			list.Topics = append(list.Topics, rt)
			addPart(fetch, topicRef{name: name(i)}, 0, 0)
		}
		wantEqual(t, "ListOffsets", len(do[*kmsg.ListOffsetsResponse](c, list, 5).Topics), topics)
		wantEqual(t, "Fetch", len(do[*kmsg.FetchResponse](c, fetch, 11).Topics), topics)

		create := kmsg.NewPtrCreateTopicsRequest()
		rt := kmsg.NewCreateTopicsRequestTopic()
		rt.Topic, rt.NumPartitions, rt.ReplicationFactor = "t", 1, 1
		for i := range maxCommand/32_000 + 1 {
			entry := kmsg.NewCreateTopicsRequestTopicConfig()
			entry.Name, entry.Value = fmt.Sprint(i), kmsg.StringPtr(strings.Repeat("x", 32_000))
			rt.Configs = append(rt.Configs, entry)
		}
		create.Topics = append(create.Topics, rt)
		wantEqual(t, "CreateTopics, for the controller", one(t, do[*kmsg.CreateTopicsResponse](c, create, 4).Topics).ErrorCode, codePolicyViolation)
		synctest.Wait()
		wantEqual(t, "memory taken", b.broker.opts.Memory.Used(), 0)
	})
}

// TestCollectedSeldom: the broker calls the garbage collector only while memory is short, and seldom.
func TestCollectedSeldom(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		c := b.dial()
		fetch := fetchOf(topicRef{name: "nobody"}, 0)
		for i := range int32(2000) {
			rp := fetch.Topics[0].Partitions[0]
			rp.Partition = i + 1
			fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, rp)
		}
		list := kmsg.NewPtrListOffsetsRequest()
		rt := kmsg.NewListOffsetsRequestTopic()
		rt.Topic, rt.Partitions = "nobody", make([]kmsg.ListOffsetsRequestTopicPartition, 5000)
		list.Topics = append(list.Topics, rt)
		collections := func() uint32 {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range 30 {
				fetchFrom(c, 11, fetch)
				do[*kmsg.ListOffsetsResponse](c, list, 5)
			}
			runtime.ReadMemStats(&after)
			return after.NumForcedGC - before.NumForcedGC
		}
		wantEqual(t, "collections", collections(), 0)
		account := b.broker.opts.Memory
		held := account.Limit() * 6 / 10
		account.Force(held)
		wantEqual(t, "collections while memory is short", collections(), 1)
		time.Sleep(collectEvery)
		wantEqual(t, "collections after a while", collections(), 1)
		account.Give(held)
	})
}
