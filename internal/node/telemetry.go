package node

import "github.com/chronik-stream/chronik/internal/broker/telemetry"

// newTelemetry creates the components that collect client metrics. It returns none unless a collector is configured.
func (n *Node) newTelemetry() (*telemetry.Receiver, []component, error) {
	c := n.cfg
	if c.TelemetryURL == "" {
		return nil, nil, nil
	}
	log := n.loggers.Logger("telemetry")
	forwarder, err := telemetry.NewForwarder(c.TelemetryURL, c.TelemetryAuthorization, log, n.env.Registry)
	if err != nil {
		return nil, nil, err
	}
	receiver := telemetry.NewReceiver(telemetry.Options{
		NodeID: c.NodeID, MaxBytes: int(c.TelemetryMaxBytes), Delta: c.TelemetryDelta,
		Export: forwarder.Export, Logger: log, Registerer: n.env.Registry,
	})
	return receiver, []component{{name: "telemetry", run: forwarder.Run, images: receiver}}, nil
}
