package config

import (
	"errors"
	"net/url"
	"strings"
	"unicode"
)

// telemetryProperties configure the forwarding of the metrics that clients push (KIP-714).
func telemetryProperties() []Property {
	return []Property{
		{
			Name: "telemetry.otlp.url", Type: String, Unset: true, Own: true, Limit: checked("an http or https URL", checkCollector),
			Doc: "The OTLP/HTTP collector that receives client metrics. A URL without a path gets /v1/metrics. If unset, " +
				"the broker does not collect client metrics.",
			field: func(s *Settings) any { return &s.TelemetryURL },
		},
		{
			Name: "telemetry.otlp.authorization", Type: Password, Unset: true, Own: true, Limit: checked("one line", checkHeaderValue),
			Doc:   "The Authorization header of requests to the collector, such as Bearer followed by a token.",
			field: func(s *Settings) any { return &s.TelemetryAuthorization },
		},
		{
			Name: "telemetry.delta.temporality", Type: Boolean, Default: "true", Own: true,
			Doc:   "Whether clients report a counter as its change since the last push, as in Kafka, instead of its total.",
			field: func(s *Settings) any { return &s.TelemetryDelta },
		},
		{
			Name: "telemetry.max.bytes", Type: Int, Default: "1048576", Limit: atLeast(1),
			Doc:   "The maximum size of a metrics push from a client, both compressed and uncompressed. Values above 8 MiB are lowered to 8 MiB.",
			field: func(s *Settings) any { return &s.TelemetryMaxBytes },
		},
	}
}

func checkCollector(s string) error {
	u, err := url.Parse(s)
	switch {
	case err != nil, u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "":
		return errors.New("must be an http or https URL, such as http://localhost:4318")
	case u.User != nil:
		return errors.New("must not contain credentials; set telemetry.otlp.authorization instead")
	}
	return nil
}

func checkHeaderValue(s string) error {
	if strings.ContainsFunc(strings.TrimSpace(s), unicode.IsControl) {
		return errors.New("must not contain line breaks or control characters")
	}
	return nil
}
