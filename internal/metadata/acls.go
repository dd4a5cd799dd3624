package metadata

import (
	"errors"
	"fmt"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

// ACLs are those of the cluster. It is the same Set until one of them changes.
func (i *Image) ACLs() *acl.Set { return i.acls }

func (d *Draft) addACL(r *clusterv1.Acl) {
	if b := ACLOf(r); d.ownACLs().Add(b) {
		d.aclChanged(b, 1)
	}
}

func (d *Draft) removeACL(r *clusterv1.Acl) {
	if b := ACLOf(r); d.ownACLs().Remove(b) {
		d.aclChanged(b, ^uint64(0))
		d.disown(MirrorEntry{ACL: b})
	}
}

func (d *Draft) ownACLs() *acl.Set {
	if !d.cloned.acls {
		d.img.acls, d.cloned.acls = d.img.acls.Clone(), true
	}
	return d.img.acls
}

// aclChanged adds a hash to the digest, or takes it away if times is -1.
func (d *Draft) aclChanged(b acl.Binding, times uint64) {
	d.delta.ACLs = true
	if d.withDigests {
		d.img.aclsDigest += times * hashACL(b)
	}
}

func hashACL(b acl.Binding) uint64 {
	var room [256]byte
	c := hashInput(room[:0])
	c.kind("acl")
	c.num(1, int64(b.Resource))
	c.num(2, int64(b.Pattern))
	c.str(3, b.Name)
	c.str(4, b.Principal)
	c.str(5, b.Host)
	c.num(6, int64(b.Operation))
	c.num(7, int64(b.Permission))
	return c.sum()
}

func (i *Image) aclRecords(yield func(*Record) bool) bool {
	for b := range i.acls.All() {
		if !yield(ACLRecord(b)) {
			return false
		}
	}
	return true
}

// ACLRecord returns the record that adds an ACL.
func ACLRecord(b acl.Binding) *Record {
	return &Record{Kind: &metadatav1.Record_Acl{Acl: ACLMessage(b)}}
}

// RemovedACLRecord returns the record that removes an ACL.
func RemovedACLRecord(b acl.Binding) *Record {
	return &Record{Kind: &metadatav1.Record_AclRemoved{AclRemoved: ACLMessage(b)}}
}

// ACLMessage returns the message for an ACL.
func ACLMessage(b acl.Binding) *clusterv1.Acl {
	return &clusterv1.Acl{
		ResourceType: int32(b.Resource), PatternType: int32(b.Pattern), Name: b.Name, Principal: b.Principal, Host: b.Host,
		Operation: int32(b.Operation), Permission: int32(b.Permission),
	}
}

// ACLOf reads a message. A number that no ACL has becomes 0.
func ACLOf(r *clusterv1.Acl) acl.Binding {
	return acl.Binding{
		Resource: acl.ResourceType(small(r.GetResourceType())), Pattern: acl.PatternType(small(r.GetPatternType())),
		Name: r.GetName(), Principal: r.GetPrincipal(), Host: r.GetHost(),
		Operation: acl.Operation(small(r.GetOperation())), Permission: acl.Permission(small(r.GetPermission())),
	}
}

// ACLFilterOf reads a filter as ACLOf reads an ACL.
func ACLFilterOf(r *clusterv1.DeleteAcls_Filter) acl.Filter {
	return acl.Filter{
		Resource: acl.ResourceType(small(r.GetResourceType())), Pattern: acl.PatternType(small(r.GetPatternType())),
		Name: r.Name, Principal: r.Principal, Host: r.Host,
		Operation: acl.Operation(small(r.GetOperation())), Permission: acl.Permission(small(r.GetPermission())),
	}
}

func small(n int32) int8 {
	if int32(int8(n)) != n {
		return 0
	}
	return int8(n)
}

func checkACLRecord(r *clusterv1.Acl) error {
	if err := ACLOf(r).Check(); err != nil {
		return fmt.Errorf("invalid ACL: %w", err)
	}
	if checkTexts(r.GetName(), r.GetPrincipal(), r.GetHost()) != nil {
		return errors.New("a name in the ACL is not valid UTF-8")
	}
	return nil
}
