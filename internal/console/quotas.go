package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/config"
)

// defaultEntity stands for the default user, client id or address, as in Kafka's tools.
const defaultEntity = "<default>"

type quotasPage struct {
	list[quota]
	Properties []*config.Property
}

type quota struct{ User, Client, IP, Name, Value string }

func (q quota) String() string { return strings.Join([]string{q.IP, q.User, q.Client, q.Name}, " ") }

func (r *request) quotas() (any, error) {
	described, err := r.admin.DescribeClientQuotas(r.ctx, false, nil)
	var rows []quota
	for _, d := range described {
		names := map[string]string{}
		for _, part := range d.Entity {
			names[part.Type] = *cmp.Or(part.Name, new(defaultEntity))
		}
		for _, v := range d.Values {
			rows = append(rows, quota{names["user"], names["client-id"], names["ip"], v.Key, strconv.FormatFloat(v.Value, 'f', -1, 64)})
		}
	}
	slices.SortFunc(rows, func(a, b quota) int { return cmp.Compare(a.String(), b.String()) })
	return quotasPage{filter(r, rows, quota.String), slices.Concat(config.QuotaProperties(false), config.QuotaProperties(true))}, err
}

func (r *request) setQuota() (outcome, error) {
	name := r.get("name")
	number, err := client.WithoutUnit(name, r.get("value"))
	if err != nil {
		return outcome{}, err
	}
	value, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return outcome{}, client.Invalidf("the limit must be a number, or a size such as 10MiB")
	}
	return noticef("Set %s", name), r.alterQuota(kadm.AlterClientQuotaOp{Key: name, Value: value})
}

func (r *request) deleteQuota() (outcome, error) {
	name, entity := r.get("name"), cmp.Or(r.get("user"), r.get("client-id"), r.get("ip"))
	if err := r.confirm(entity, "Delete quota", fmt.Sprintf("This deletes %s. The next matching quota applies, if there is one.", name)); err != nil {
		return outcome{}, err
	}
	return noticef("Deleted %s", name), r.alterQuota(kadm.AlterClientQuotaOp{Key: name, Remove: true})
}

func (r *request) alterQuota(op kadm.AlterClientQuotaOp) error {
	var entity kadm.ClientQuotaEntity
	for _, kind := range []string{"user", "client-id", "ip"} {
		switch name := r.form.Get(kind); name {
		case "":
		case defaultEntity:
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind})
		default:
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: &name})
		}
	}
	if len(entity) == 0 {
		return client.Invalidf("enter a user, a client id or an IP address")
	}
	results, err := r.admin.AlterClientQuotas(r.ctx, []kadm.AlterClientQuotaEntry{{Entity: entity, Ops: []kadm.AlterClientQuotaOp{op}}})
	for _, result := range results {
		err = cmp.Or(err, client.WithMessage(result.Err, result.ErrMessage))
	}
	return err
}
