package coordinator

import "testing"

// TestPartitionFor has the hashes of java.lang.String.
func TestPartitionFor(t *testing.T) {
	for _, c := range []struct {
		key  string
		hash int32
		want int32
	}{
		{"", 0, 0},
		{"abc", 96354, 96354 % 50},
		{"hello", 99162322, 99162322 % 50},
		{"polygenelubricants", -2147483648, 0},
		{"my-consumer-group", 1513705513, 13},
		{"orders", -1008770331, 31}, // the absolute value counts: with the sign bit cleared it would be 17
		{"Grüße", 69215351, 1},
		{"\U0001F600", 1772899, 1772899 % 50}, // two UTF-16 units, d83d de00
	} {
		if h := javaHash(c.key); h != c.hash {
			t.Errorf("hash of %q: %d, want %d", c.key, h, c.hash)
		}
		if p := PartitionFor(c.key, 50); p != c.want {
			t.Errorf("partition of %q: %d, want %d", c.key, p, c.want)
		}
	}
}
