package rig

// Interleave takes each measurement once per round, and returns the results by measurement. The order rotates
// between rounds.
func Interleave[T any](rounds int, measurements ...func() (T, error)) ([][]T, error) {
	values := make([][]T, len(measurements))
	for round := range rounds {
		for turn := range measurements {
			i := (round + turn) % len(measurements)
			v, err := measurements[i]()
			if err != nil {
				return nil, err
			}
			values[i] = append(values[i], v)
		}
	}
	return values, nil
}
