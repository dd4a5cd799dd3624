package node

import "github.com/chronik-stream/chronik/internal/telemetry"

// buildTelemetry creates the parts that collect client metrics, if a collector is configured.
func (n *Node) buildTelemetry() (err error) {
	c := n.cfg
	if c.TelemetryURL == "" {
		return nil
	}
	log := n.loggers.Logger("telemetry")
	if n.forwarder, err = telemetry.NewForwarder(c.TelemetryURL, c.TelemetryAuthorization, log, n.env.Registry); err != nil {
		return err
	}
	n.telemetry = telemetry.NewReceiver(telemetry.Options{
		NodeID: c.NodeID, MaxBytes: int(c.TelemetryMaxBytes), Delta: c.TelemetryDelta,
		Export: n.forwarder.Export, Logger: log, Registerer: n.env.Registry,
	})
	n.cluster.Subscribe(n.telemetry)
	return nil
}
