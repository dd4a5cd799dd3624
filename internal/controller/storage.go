package controller

import (
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// setStorage records the state of a broker's disk. While the disk is slow or nearly full, replicas with healthy
// disks take over the broker's leaderships. The broker regains them through preferred leader elections.
func (d *decision) setStorage(c *clusterv1.SetStorage) (*clusterv1.Answer, *metadata.Error) {
	b, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch())
	if err != nil {
		return nil, err
	}
	storage := c.GetStorage()
	if !d.img.Replicates() || clusterv1.Storage_name[int32(storage)] == "" {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "cannot set the disk state of broker %d to %v", b.ID, storage)
	}
	if b.Storage != storage {
		d.emitAndApply(brokerChange(&metadatav1.BrokerChange{Id: b.ID, Storage: &storage}))
	}
	d.electAll(b.ID, metadata.RoleLeader|metadata.RoleISR)
	return d.ok(), nil
}
