package kafkatools

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// quotaTypes maps the entity types of kafka-configs that have quotas to their names in the protocol.
var quotaTypes = map[string]string{"users": "user", "clients": "client-id", "ips": "ip"}

func hasQuotas(entityType string) bool { return quotaTypes[entityType] != "" }

func (t *configs) alterQuotas(ctx context.Context, changes []client.ConfigChange) error {
	var entry kadm.AlterClientQuotaEntry
	for i, kind := range t.types {
		entry.Entity = append(entry.Entity, kadm.ClientQuotaEntityComponent{Type: quotaTypes[kind], Name: t.names[i]})
	}
	for _, c := range changes {
		value, err := strconv.ParseFloat(valueOr(c.Value, "0"), 64)
		if err != nil {
			return command.Usagef("--add-config: the quota %s must be a number", c.Name)
		}
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: c.Name, Value: value, Remove: c.Value == nil})
	}
	results, err := t.Admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	for _, r := range results {
		err = cmp.Or(err, client.WithMessage(r.Err, r.ErrMessage))
	}
	return err
}

// mechanism returns the SCRAM mechanism with a name, or 0.
func mechanism(name string) metadata.ScramMechanism {
	for _, m := range metadata.ScramMechanisms {
		if m.String() == name {
			return m
		}
	}
	return 0
}

// credential matches the value of a SCRAM mechanism. As in Kafka, the password is all of the rest.
var credential = regexp.MustCompile(`^(?:iterations=(\d{1,9}),)?password=(.+)$`)

// selectsUsers reports whether the entity is one user or all users, which have credentials.
func (t *configs) selectsUsers() bool {
	return slices.Equal(t.types, []string{"users"}) && !slices.Contains(t.names, nil)
}

func (t *configs) alterCredentials(ctx context.Context, changes []client.ConfigChange) error {
	for _, c := range changes {
		switch {
		case !t.selectsUsers() || mechanism(c.Name) == 0:
			return command.Usagef("SCRAM credentials need a single named user, and cannot be changed together with quotas")
		case c.Value != nil && !credential.MatchString(*c.Value):
			return command.Usagef("--add-config: expected %s=[iterations=4096,password=...]", c.Name)
		}
	}
	for _, c := range changes {
		if err := t.alterCredential(ctx, *t.names[0], c); err != nil {
			return err
		}
	}
	return nil
}

func (t *configs) alterCredential(ctx context.Context, user string, c client.ConfigChange) error {
	if c.Value == nil {
		return client.DeletePassword(ctx, t.Admin, user, mechanism(c.Name))
	}
	fields := credential.FindStringSubmatch(*c.Value)
	iterations, err := strconv.Atoi(cmp.Or(fields[1], "4096"))
	if err != nil || iterations < 4096 || iterations > 16384 {
		return command.Usagef("--add-config: iterations must be between 4096 and 16384")
	}
	return client.SetPassword(ctx, t.Admin, user, fields[2], mechanism(c.Name), int32(iterations))
}

// describeClients prints the quotas of the selected entities, and the credentials of users.
func (t *configs) describeClients(ctx context.Context) error {
	filter := make([]kadm.DescribeClientQuotaComponent, len(t.types))
	for i, kind := range t.types {
		switch filter[i].Type = quotaTypes[kind]; {
		case i >= len(t.names):
			filter[i].MatchType = kmsg.QuotasMatchTypeAny
		case t.names[i] == nil:
			filter[i].MatchType = kmsg.QuotasMatchTypeDefault
		default:
			filter[i].MatchType, filter[i].MatchName = kmsg.QuotasMatchTypeExact, t.names[i]
		}
	}
	quotas, err := t.Admin.DescribeClientQuotas(ctx, true, filter)
	if err != nil {
		return err
	}
	for _, q := range quotas {
		var values []string
		for _, v := range q.Values {
			values = append(values, v.Key+"="+javaDouble(v.Value))
		}
		fmt.Fprintf(t.Out, "Quota configs for %s are %s\n", formatEntity(q.Entity), strings.Join(values, ", "))
	}
	if !t.selectsUsers() {
		return nil
	}
	return t.describeCredentials(ctx)
}

func (t *configs) describeCredentials(ctx context.Context) error {
	users, err := client.AllUsers(ctx, t.Kafka)
	if err = cmp.Or(err, users.Error()); err != nil {
		return err
	}
	for _, u := range users.Sorted() {
		if len(t.names) > 0 && u.User != *t.names[0] {
			continue
		}
		var values []string
		for _, c := range u.CredInfos {
			values = append(values, fmt.Sprintf("%s=iterations=%d", c.Mechanism, c.Iterations))
		}
		fmt.Fprintf(t.Out, "SCRAM credential configs for user-principal '%s' are %s\n", u.User, strings.Join(values, ", "))
	}
	return nil
}

func formatEntity(entity kadm.ClientQuotaEntity) string {
	var parts []string
	for _, c := range entity {
		label, at := c.Type, len(parts)
		if c.Type == "user" {
			label, at = "user-principal", 0
		}
		part := "the default " + label
		if c.Name != nil {
			part = label + " '" + *c.Name + "'"
		}
		parts = slices.Insert(parts, at, part)
	}
	return strings.Join(parts, ", ")
}

// javaDouble formats a quota like Java's Double.toString: 1024.0, 2.0E7.
func javaDouble(v float64) string {
	digits, exponent := strconv.FormatFloat(v, 'f', -1, 64), ""
	if v >= 1e7 {
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(v, 'E', -1, 64), "E+")
		exponent = "E" + strings.TrimPrefix(exponent, "0")
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + exponent
}
