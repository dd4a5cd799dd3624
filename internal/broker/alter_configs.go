package broker

import (
	"errors"
	"strconv"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	decisions "github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// AlterConfigs (key 33), versions 0 to 2, at any broker, which forwards it to the controller. A request for one
// broker's configuration must go to that broker. Properties that the request omits are reset to their defaults;
// IncrementalAlterConfigs changes individual properties. Logger levels are rejected, as in Kafka. A success is
// reported once this broker's own metadata has the change.
//   - 1: unchanged.
//   - 2: flexible.
func (b *Broker) alterConfigs(c *call, req *kmsg.AlterConfigsRequest) kmsg.Response {
	alterations := make([]alteration, 0, len(req.Resources))
	for i := range req.Resources {
		r := &req.Resources[i]
		a := alteration{kind: config.Kind(r.ResourceType), resource: &clusterv1.AlterConfigs_Resource{Name: r.ResourceName, Replace: true}}
		for _, e := range r.Configs {
			a.change(e.Name, 0, e.Value)
		}
		if a.kind == config.KindBrokerLogger {
			a.reject(codeInvalidRequest, "AlterConfigs cannot change logger levels; use IncrementalAlterConfigs")
		}
		alterations = append(alterations, a)
	}
	b.alter(c, alterations, req.ValidateOnly)
	resp := kmsg.NewPtrAlterConfigsResponse()
	for _, a := range alterations {
		r := kmsg.NewAlterConfigsResponseResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceType(a.kind), text(a.resource.Name)
		r.ErrorCode, r.ErrorMessage = a.result()
		resp.Resources = append(resp.Resources, r)
	}
	return resp
}

// alteration is the change of one resource's properties, and its result.
type alteration struct {
	kind     config.Kind
	resource *clusterv1.AlterConfigs_Resource
	err      *metadata.Error // why the alteration was rejected; nil if it was not
}

// change adds a change to one property. op is Kafka's number for the operation.
func (a *alteration) change(name string, op int8, value *string) {
	change := &clusterv1.AlterConfigs_Change{Name: name, Op: clusterv1.ConfigOp(op) + 1}
	switch {
	case !utf8.ValidString(name) || value != nil && !utf8.ValidString(*value):
		a.reject(metadata.CodeInvalidConfig, "a configuration name or value is not valid UTF-8")
	case change.Op == clusterv1.ConfigOp_CONFIG_OP_DELETE: // DELETE ignores the value, so null is allowed
	case value == nil:
		a.reject(codeInvalidRequest, name+" has a null value; null is allowed only for DELETE, which resets a property to its default")
	default:
		change.Value = *value
	}
	a.resource.Changes = append(a.resource.Changes, change)
}

// reject rejects the alteration, unless it already has an error.
func (a *alteration) reject(code int16, why string) {
	if a.err == nil {
		a.err = metadata.Errorf(code, "%s", why)
	}
}

// forbidden reports whether the client lacks permission to alter the resource. If so, that error replaces any
// earlier one.
func (a *alteration) forbidden(s *session) bool {
	err := s.authorizeConfigs(acl.AlterConfigs, a.kind, a.resource.Name)
	if err != nil {
		a.err = metadata.Errorf(code(err), "%s", err)
	}
	return err != nil
}

func (a *alteration) result() (code int16, why *string) {
	if a.err == nil {
		return codeNone, nil
	}
	return a.err.Code, &a.err.Message
}

// alter applies the alterations that have no error yet, and stores each result in its alteration.
func (b *Broker) alter(c *call, alterations []alteration, validateOnly bool) {
	type key struct {
		kind config.Kind
		name string
	}
	times := map[key]int{}
	for i := range alterations {
		a := &alterations[i]
		a.resource.Type = int32(a.kind)
		times[key{a.kind, a.resource.Name}]++
	}
	img := b.ctl.Image()
	cmd := &clusterv1.AlterConfigs{ValidateOnly: validateOnly}
	var asked []*alteration
	for i := range alterations {
		a := &alterations[i]
		switch {
		case times[key{a.kind, a.resource.Name}] > 1:
			a.err = metadata.Errorf(codeInvalidRequest, "duplicate %s %q in the request", a.kind, a.resource.Name)
		case a.forbidden(c.session):
		case a.err != nil:
		case !utf8.ValidString(a.resource.Name):
			a.reject(codeInvalidRequest, "the resource name is not valid UTF-8")
		case a.kind == config.KindBrokerLogger:
			a.err = b.alterLoggers(c, a.resource, validateOnly)
		case a.kind == config.KindBroker:
			a.err = b.checkBroker(img, a.resource)
		case a.kind == config.KindGroup && a.resource.Name != "": // the controller rejects an empty group name
			a.err = b.checkGroup(img, a.resource)
		}
		if a.err == nil && a.kind != config.KindBrokerLogger {
			cmd.Resources = append(cmd.Resources, a.resource)
			asked = append(asked, a)
		}
	}
	if len(asked) == 0 {
		return
	}
	response, err := c.submit(c.ctx, &clusterv1.Command{Kind: &clusterv1.Command_AlterConfigs{AlterConfigs: cmd}})
	results := response.GetAlterConfigs().GetResources()
	if err == nil && len(results) != len(asked) {
		err = errOtherResponse
	}
	for i, a := range asked {
		switch {
		case err != nil:
			a.reject(submitCode(err), err.Error())
		case results[i].GetCode() != 0:
			a.reject(int16(results[i].GetCode()), results[i].GetMessage())
		}
	}
}

// checkBroker returns an error if this broker could not run with the configuration that results from r. r must
// name this broker or, with an empty name, the cluster-wide defaults.
func (b *Broker) checkBroker(img *metadata.Image, r *clusterv1.AlterConfigs_Resource) *metadata.Error {
	if r.GetName() != "" {
		if err := b.isThisBroker(r.GetName()); err != nil {
			return err
		}
	}
	after, err := decisions.AlteredConfigs(img.Config(metadata.ResourceBroker, r.GetName()), r)
	if err != nil {
		return err
	}
	d := config.Dynamic{ClusterDefault: after, Broker: img.Config(metadata.ResourceBroker, strconv.Itoa(int(b.opts.NodeID)))}
	if r.GetName() != "" {
		d.ClusterDefault, d.Broker = img.Config(metadata.ResourceBroker, ""), after
	}
	if err := b.opts.Configs.CheckBroker(d); err != nil {
		return metadata.Errorf(codeInvalidRequest, "%s", err)
	}
	return nil
}

// checkGroup returns an error if the group configuration that results from r is invalid, or is outside the
// minimum and maximum values that this broker allows.
func (b *Broker) checkGroup(img *metadata.Image, r *clusterv1.AlterConfigs_Resource) *metadata.Error {
	after, err := decisions.AlteredConfigs(img.Config(metadata.ResourceGroup, r.GetName()), r)
	if err != nil {
		return err
	}
	if err := b.opts.Configs.CheckGroup(after); err != nil {
		return metadata.Errorf(metadata.CodeInvalidConfig, "%s", err)
	}
	return nil
}

// alterLoggers changes the levels of this broker's loggers, either all of them or none. A restart resets them
// to log.level.
func (b *Broker) alterLoggers(by *call, r *clusterv1.AlterConfigs_Resource, validateOnly bool) *metadata.Error {
	if err := b.isThisBroker(r.GetName()); err != nil {
		return err
	}
	seen := map[string]bool{}
	for _, c := range r.GetChanges() {
		var err error
		switch c.GetOp() {
		case clusterv1.ConfigOp_CONFIG_OP_SET:
			err = b.opts.Loggers.Check(c.GetName(), c.GetValue())
		case clusterv1.ConfigOp_CONFIG_OP_DELETE:
			err = b.opts.Loggers.CheckReset(c.GetName())
		default:
			return metadata.Errorf(codeInvalidRequest, "the level of logger %q supports only the SET and DELETE operations", c.GetName())
		}
		switch {
		case errors.Is(err, logging.ErrRootLevel):
			return metadata.Errorf(codeInvalidRequest, "%s", err)
		case err != nil:
			return metadata.Errorf(metadata.CodeInvalidConfig, "%s", err)
		case seen[c.GetName()]:
			return metadata.Errorf(codeInvalidRequest, "duplicate logger %s in the request", c.GetName())
		}
		seen[c.GetName()] = true
	}
	if validateOnly {
		return nil
	}
	for _, c := range r.GetChanges() {
		var err error
		if c.GetOp() == clusterv1.ConfigOp_CONFIG_OP_SET {
			err = b.opts.Loggers.Set(c.GetName(), c.GetValue())
		} else {
			err = b.opts.Loggers.Reset(c.GetName())
		}
		if err != nil {
			return metadata.Errorf(metadata.CodeInvalidConfig, "%s", err)
		}
	}
	by.session.changed(b.authorizer(), configChanges(r)...)
	return nil
}
