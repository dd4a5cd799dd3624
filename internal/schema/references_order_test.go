package schema

import "testing"

func TestSortingReferencesCanChangeTheMeaning(t *testing.T) {
	record := func(name, fields string) string {
		return `{"type":"record","name":"` + name + `","fields":[` + fields + `]}`
	}
	const net, tax = `{"name":"net","type":"long"}`, `{"name":"tax","type":"long"}`
	texts := map[string]string{
		"money1": record("Money", net+","+tax), "money2": record("Money", tax+","+net), "customer": record("Customer", `{"name":"m","type":"Money"}`),
		"documented": record("Money", net+`,{"name":"tax","type":"long","doc":"cents","default":0}`), "node": record("shop.Price", `{"name":"next","type":["null","Price"]}`), "bare": record("Price", net),
	}
	lookup := func(subject string, _ int) (string, []Reference, error) {
		if subject == "customer" {
			return texts[subject], []Reference{{Name: "Money", Subject: "money1", Version: 1}}, nil
		}
		return texts[subject], nil, nil
	}
	for _, c := range []struct {
		names, subjects [2]string
		want            SortEffect
	}{
		{[2]string{"Money", "Customer"}, [2]string{"money1", "customer"}, SortKeepsSchema},
		{[2]string{"Money", "Customer"}, [2]string{"documented", "customer"}, SortChangesDetails},
		{[2]string{"Money", "Customer"}, [2]string{"money2", "customer"}, SortChangesEncoding},
		{[2]string{"shop.Price", "Price"}, [2]string{"node", "bare"}, SortChangesEncoding},
	} {
		references := []Reference{{Name: c.names[0], Subject: c.subjects[0], Version: 1}, {Name: c.names[1], Subject: c.subjects[1], Version: 1}}
		if got := EffectOfSorting(`["`+c.names[0]+`","`+c.names[1]+`"]`, references, lookup); got != c.want {
			t.Errorf("%v: got %d, want %d", c.subjects, got, c.want)
		}
	}
}
