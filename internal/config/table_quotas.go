package config

import (
	"fmt"
	"math"
	"slices"
)

// quotaProperties declares the quotas of users and client ids, by Kafka's names.
func quotaProperties() []Property {
	return []Property{
		{Name: "consumer_byte_rate", Type: Long, Limit: positive, Change: PerClient, Doc: "The maximum bytes per second that a broker sends to the client in Fetch responses."},
		{Name: "controller_mutation_rate", Type: Double, Limit: positive, Change: PerClient, Doc: "The maximum number of partitions per second that the client can create or delete."},
		{Name: "producer_byte_rate", Type: Long, Limit: positive, Change: PerClient, Doc: "The maximum bytes per second that a broker accepts from the client in Produce requests."},
		{Name: "request_percentage", Type: Double, Limit: positive, Change: PerClient, Doc: "The maximum CPU time that a broker spends on the client's requests, as a percentage of one core: 200 is two cores."},
	}
}

// addressQuotaProperties declares the quotas of IP addresses.
func addressQuotaProperties() []Property {
	return []Property{
		{Name: "connection_creation_rate", Type: Int, Limit: positive, Change: PerClient, Doc: "The maximum number of connections per second that a broker accepts from the address."},
	}
}

var positive = Limit{Text: "(0,...]"}

// QuotaProperties lists the quotas of users and client ids, or those of IP addresses, in name order.
func QuotaProperties(ofAddress bool) []*Property {
	if ofAddress {
		return table().addressQuotas
	}
	return table().quotas
}

// CheckQuota returns an error if a quota of a client, or of an IP address, cannot have a value.
func CheckQuota(name string, value float64, ofAddress bool) error {
	all := QuotaProperties(ofAddress)
	at := slices.IndexFunc(all, func(p *Property) bool { return p.Name == name })
	if at < 0 {
		kind := "user or client id quota"
		if ofAddress {
			kind = "IP address quota"
		}
		return unknown(kind, name, names(all), "")
	}
	most := map[Type]int64{Int: math.MaxInt32, Long: math.MaxInt64}[all[at].Type] // 0: none
	wrong := ""
	switch {
	case math.IsNaN(value) || math.IsInf(value, 0):
		wrong = "is not a number"
	case value <= 0:
		wrong = "must be greater than 0"
	case most > 0 && value > float64(most):
		wrong = fmt.Sprintf("is out of range: the maximum is %d", most)
	case most > 0 && value != math.Trunc(value):
		wrong = "must be an integer"
	default:
		return nil
	}
	return &Error{Name: name, Value: fmt.Sprint(value), Why: wrong}
}
