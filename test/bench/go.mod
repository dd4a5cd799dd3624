module github.com/chronik-stream/chronik/test/bench

go 1.26.0

require (
	github.com/twmb/franz-go v1.22.4
	github.com/twmb/franz-go/pkg/kadm v1.20.1
	github.com/twmb/franz-go/pkg/kfake v0.0.0-20260918054303-01f206a7e32c
	github.com/twmb/franz-go/pkg/kmsg v1.15.3
)

require (
	github.com/HdrHistogram/hdrhistogram-go v1.4.0
	github.com/chronik-stream/chronik v0.0.0
	github.com/klauspost/compress v1.20.5
	github.com/pierrec/lz4/v4 v4.1.34
	golang.org/x/sys v0.50.0
)

replace github.com/chronik-stream/chronik => ../..
