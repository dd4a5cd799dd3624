package controller

import (
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// requireACLs returns an error if the cluster's metadata version does not support ACLs.
func (d *decision) requireACLs() *metadata.Error {
	return d.img.RequireFeature("ACLs", metadata.MetadataVersion, metadata.LevelUsers)
}

// createACLs adds ACLs, each with its own result. Creating an ACL that already exists succeeds.
func (d *decision) createACLs(c *clusterv1.CreateAcls) (*clusterv1.Answer, *metadata.Error) {
	if err := d.requireACLs(); err != nil {
		return nil, err
	}
	response := &clusterv1.CreateAclsAnswer{}
	for _, r := range c.GetAcls() {
		result := &clusterv1.CreateAclsAnswer_Result{}
		if err := d.createACL(r); err != nil {
			result.Code, result.Message = int32(err.Code), err.Message
		}
		response.Results = append(response.Results, result)
		if err := d.tooLarge(); err != nil {
			return nil, err
		}
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_CreateAcls{CreateAcls: response}}, nil
}

func (d *decision) createACL(r *clusterv1.Acl) *metadata.Error {
	b := metadata.ACLOf(r)
	switch err := b.Check(); {
	case err != nil:
		return metadata.Errorf(metadata.CodeInvalidRequest, "%v", err)
	case !utf8.ValidString(b.Name) || !utf8.ValidString(b.Principal) || !utf8.ValidString(b.Host):
		return metadata.Errorf(metadata.CodeInvalidRequest, "a name in the ACL is not valid UTF-8")
	case d.img.ACLs().Has(b):
		return nil
	case d.img.ACLs().Len() >= d.env.Limits.ACLs:
		return metadata.Errorf(metadata.CodePolicyViolation, "the limit of %d ACLs is reached; delete some, or use prefixed patterns", d.env.Limits.ACLs)
	}
	d.emitAndApply(metadata.ACLRecord(b))
	return nil
}

// maxACLsScanned bounds the total number of ACLs that the filters of one DeleteAcls request may scan, because
// the scan blocks all other commands. A filter that names exactly one resource pattern is not counted.
const maxACLsScanned = 10_000_000

// deleteACLs deletes the ACLs that match the filters. An ACL that matches several filters appears only in the
// result of the first one.
func (d *decision) deleteACLs(c *clusterv1.DeleteAcls) (*clusterv1.Answer, *metadata.Error) {
	if err := d.requireACLs(); err != nil {
		return nil, err
	}
	response := &clusterv1.DeleteAclsAnswer{}
	seen := 0
	for _, r := range c.GetFilters() {
		result := &clusterv1.DeleteAclsAnswer_Result{}
		f := metadata.ACLFilterOf(r)
		if !f.OfOnePattern() {
			seen += d.img.ACLs().Len()
			if seen > maxACLsScanned {
				return nil, metadata.Errorf(metadata.CodePolicyViolation, "too many filters to match against %d ACLs; split the deletion into smaller requests", d.img.ACLs().Len())
			}
		}
		if err := f.Check(); err != nil {
			result.Code, result.Message = int32(metadata.CodeInvalidRequest), metadata.Clip(err.Error())
		} else {
			for _, b := range d.img.ACLs().Matching(f) {
				d.emitAndApply(metadata.RemovedACLRecord(b))
				result.Acls = append(result.Acls, metadata.ACLMessage(b))
				if err := d.tooLarge(); err != nil {
					return nil, err
				}
			}
		}
		response.Results = append(response.Results, result)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_DeleteAcls{DeleteAcls: response}}, nil
}
