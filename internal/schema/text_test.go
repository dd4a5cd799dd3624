package schema

import "testing"

func TestMayBeEqualIgnoresOnlyOrderAndSpelling(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{`{"a":1.50,"b":[-0.0]}`, `{"b":[0.0],"a":"15e-1"}`}:   true,
		{`[1e400,1e-400]`, `[1E+400,1E-400]`}:                  true,
		{`[18446744073709551617]`, `[1.8446744073709552e+19]`}: true,
		{`["null",".A"]`, `["null","A"]`}:                      true,
		{`{"doc":"build 12"}`, `{"doc":"build 21"}`}:           false,
		{`{"doc":"2024-01-02"}`, `{"doc":"2024-02-01"}`}:       false,
		{`{"revision":1}`, `{"revision":2}`}:                   false,
	} {
		if MayBeEqual(pair[0], pair[1]) != want {
			t.Errorf("%s: want %t", pair, want)
		}
	}
}
