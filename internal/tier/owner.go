package tier

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A copy of a cluster that was not forked has the same prefix in the store, and so has a cluster that was reverted
// to a backup. Its sweeper would delete the objects that its metadata lacks. Owner objects prevent that.
//
// The name of an owner object has the sequence number and token of a metadata.StoreOwner, and its content has the
// addresses of the brokers. A token is committed before its object is written, and is renewed only after that.
// So only another cluster can have written an object that is ahead of the metadata. Older objects are ignored,
// which makes a write that completes late harmless.
//
// A copy with the same addresses can renew the token before the original does. So a cluster that finds an unknown
// token writes the dispute object, which stops the deletions of every copy until the operator adopts the store.

const (
	minCheckInterval = time.Second
	// checkTimeout is shorter than the request timeout, so that "cluster status" soon reports a hanging store.
	checkTimeout = 15 * time.Second
)

// ErrCorruptOwner is the error for an owner object that cannot be decoded.
var ErrCorruptOwner = errors.New("the owner object is corrupt")

var (
	errForeign      = errors.New("another copy of this cluster owns it")
	errOwnerChanged = interrupted(errors.New("the owner of the object store has changed"))
)

// ownerObject is the content of an owner object, in JSON.
type ownerObject struct {
	Addresses []string `json:"addresses"`
	Lineage   []string `json:"lineage,omitempty"`
	Activity
	// ActivityCRC keeps a flipped bit from making a running cluster look dead. Release 0.4.0 omits it.
	ActivityCRC uint32 `json:"activity_crc,omitempty"`
}

func decodeOwner(content []byte) (o ownerObject, err error) {
	if err := json.Unmarshal(content, &o); err != nil {
		return o, fmt.Errorf("%w (%w); 'chronik-server cluster adopt-store' replaces it", ErrCorruptOwner, err)
	}
	return o, nil
}

// lists reports whether the object has the address of a broker, which may be nil. Only a broker's own address counts: in a
// copy, other registrations may still be those of the original. A broker that is new or has moved waits until a listed
// broker renews the token.
func (o ownerObject) lists(b *metadata.Broker) bool {
	return b != nil && (slices.Contains(o.Addresses, b.RaftAddr) || slices.Contains(o.Addresses, clientAddress(b)))
}

func ownerPrefix(img *metadata.Image) string { return ownerPrefixOf(img.ClusterID()) }

func ownerPrefixOf(cluster string) string { return manifest.ClusterPrefix(cluster) + "owner/" }

func ownerKey(img *metadata.Image) string {
	o := img.StoreOwner()
	return fmt.Sprintf("%s%020d-%016x", ownerPrefix(img), o.Sequence, o.Token)
}

func disputeKey(img *metadata.Image) string { return ownerPrefix(img) + "dispute" }

func (m *Manager) putAddresses(ctx context.Context, key string, img *metadata.Image) error {
	activity := Activity{Time: m.o.Clock.NowMillis(), Borrows: ReadsOtherCluster(img)}
	content, err := json.Marshal(ownerObject{addresses(img), lineage(img), activity, activity.checksum()})
	if err != nil {
		return err
	}
	err = m.put(ctx, key, content)
	if errors.Is(err, objectstore.ErrLocked) { // another broker was first, and the bucket denies overwrites
		return nil
	}
	return err
}

// ownerSequence returns the sequence number in the key of an owner object, and 0 for other keys.
func ownerSequence(img *metadata.Image, key string) int64 {
	return ownerSequenceOf(img.ClusterID(), key)
}

func ownerSequenceOf(cluster, key string) int64 {
	name, isOwner := strings.CutPrefix(key, ownerPrefixOf(cluster))
	digits, token, _ := strings.Cut(name, "-")
	sequence, err := strconv.ParseUint(digits, 10, 62)
	if !isOwner || err != nil || len(token) != 16 {
		return 0
	}
	return int64(sequence)
}

// newestOwner returns the key of the newest owner object, if any, or errForeign. img must be newer than keys.
func newestOwner(img *metadata.Image, keys []string) (newest string, err error) {
	for _, key := range keys {
		switch sequence := ownerSequence(img, key); {
		case sequence == 0:
		case sequence >= img.StoreOwner().Sequence && key != ownerKey(img):
			return "", fmt.Errorf("%w: its owner object has an unknown token", errForeign)
		default:
			newest = max(newest, key)
		}
	}
	return newest, nil
}

func clientAddress(b *metadata.Broker) string {
	return net.JoinHostPort(b.Host(), strconv.Itoa(int(b.Port())))
}

// addresses identifies the brokers. A standalone node has no Raft address.
func addresses(img *metadata.Image) (list []string) {
	for _, b := range img.DataBrokers() {
		list = append(list, cmp.Or(b.RaftAddr, clientAddress(b)))
	}
	return list
}

// Owned reports whether this broker has verified that its cluster owns the store, and that the brokers share it.
func (m *Manager) Owned() bool { return m.owned.Load() }

func (m *Manager) checkInterval() time.Duration {
	return max(m.o.Settings().TaskInterval, minCheckInterval)
}

func (m *Manager) runOwnerChecks(ctx context.Context) {
	// A renewal after each start exposes the copies that were made while the cluster was stopped.
	atStart := m.o.Cluster.Image().StoreOwner().Sequence
	for {
		pause := m.checkInterval()
		if m.o.Cluster.Image().HasTiering() {
			err := m.claim(ctx, atStart)
			if err == nil {
				err = m.checkShared(ctx)
			}
			if ctx.Err() == nil && m.ownerFailure.record(err) {
				m.o.Logger.Error("cannot use the object store; retrying", "store", m.o.Location, "error", err)
			}
			if err != nil {
				pause = min(pause, m.ownerFailure.backoff(m.o.Settings()))
			} else if !m.owned.Swap(true) {
				m.o.Logger.Info("object store is ready", "store", m.o.Location)
				chans.Signal(m.scheduleNow)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-m.checkNow:
		case <-time.After(pause):
		}
	}
}

// claim returns nil if this cluster owns the store, with a token that is newer than a sequence number.
func (m *Manager) claim(ctx context.Context, after int64) error {
	select { // a concurrent claim would write the same owner object
	case m.claiming <- struct{}{}:
		defer func() { <-m.claiming }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if err := m.registerStore(ctx); err != nil {
		return err
	}
	for {
		done, err := m.advanceClaim(ctx, after)
		if errors.Is(err, errForeign) || errors.Is(err, errOtherPlace) {
			m.owned.Store(false)
		}
		if err != nil {
			return err
		}
		if done {
			break
		}
	}
	m.located.Store(true)
	if err := m.recordPlace(); err != nil { // a full disk needs the store to free space
		m.o.Logger.Warn("cannot record the location of the object store", "file", m.o.PlacePath, "error", err)
	}
	return nil
}

// registerStore completes a registration from before "cluster upgrade", and checks that all brokers agree.
func (m *Manager) registerStore(ctx context.Context) error {
	if b := m.o.Cluster.Image().Broker(m.o.NodeID); b != nil && b.Store == "" {
		c := &clusterv1.RegisterStore{BrokerId: b.ID, BrokerEpoch: b.Epoch, Store: m.o.Location}
		if err := m.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_RegisterStore{RegisterStore: c}}); err != nil {
			return err
		}
	}
	if err := m.o.Cluster.Image().RequireTiering(); err != nil {
		m.owned.Store(false)
		return interrupted(err) // Disagreement reports it
	}
	return nil
}

// advanceClaim compares the store with the metadata, and makes at most one change to either.
func (m *Manager) advanceClaim(ctx context.Context, after int64) (done bool, err error) {
	keys, err := m.list(ctx, ownerPrefix(m.o.Cluster.Image()))
	if err != nil {
		return false, err
	}
	img, err := m.currentImage(ctx)
	if err != nil {
		return false, err
	}
	disputed := slices.Contains(keys, disputeKey(img))
	m.disputed.Store(disputed)
	m.ownerObjects.Store(int64(len(keys)))
	newest, err := newestOwner(img, keys)
	if err != nil {
		m.owned.Store(false)
		if err := m.checkSameImport(ctx, img, keys); err != nil && !errors.Is(err, ErrCorruptOwner) {
			return false, err
		}
		if !disputed {
			if failed := m.putAddresses(ctx, disputeKey(img), img); failed != nil {
				err = fmt.Errorf("%w, and the other copy may delete objects (%w)", err, failed)
			}
		}
		return false, err
	}
	if newest == "" {
		if err := m.checkPlace(ctx, img); err != nil {
			return false, err
		}
	}
	owner, stored := img.StoreOwner(), ownerObject{}
	unwritten := owner.Sequence > 0 && newest != ownerKey(img)
	if adopting := unwritten && owner.Adoption == owner.Sequence; newest != "" && !adopting {
		stored, err = load(ctx, m, newest, decodeOwner)
		self := img.Broker(m.o.NodeID)
		if err == nil && !stored.lists(self) {
			err = fmt.Errorf("%w: its owner object lists the addresses %s", errForeign, strings.Join(stored.Addresses, ", "))
		}
		// The addresses have no checksum. If an earlier check has found this broker's address, and no other copy has
		// taken the token since, the object lacks that address through corruption, or because it is outdated.
		corrupt := errors.Is(err, ErrCorruptOwner) || errors.Is(err, errForeign)
		if corrupt && m.owned.Load() && self != nil {
			after = owner.Sequence
		} else if err != nil {
			return false, err
		}
	}
	if !m.Owned() {
		if err := m.checkOtherWriter(ctx); err != nil {
			return false, err
		}
	}
	switch {
	case unwritten:
		if err := m.putAddresses(ctx, ownerKey(img), img); err != nil {
			return false, fmt.Errorf("%w; deletions need this write too, so a full store must be given more space", err)
		}
		return false, nil
	case owner.Sequence <= after, !slices.Equal(stored.Addresses, addresses(img)), stored.omitsRestore(img),
		img.CanSweep(m.o.NodeID) && !img.CanSweep(owner.Sweeper):
		c := &clusterv1.RenewStoreOwner{BrokerId: m.o.NodeID, Sequence: owner.Sequence + 1, Token: rand.Uint64()}
		return false, m.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_RenewStoreOwner{RenewStoreOwner: c}})
	}
	return true, nil
}
