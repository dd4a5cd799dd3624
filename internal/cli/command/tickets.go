package command

import (
	"context"
	"sync"
	"time"
)

// prefetchTickets gets the Kerberos tickets for all brokers if the KDC is slow. Commands give each node only a few seconds,
// and would report it as unresponsive. At least half of the time until the deadline of ctx remains for the command.
func (c *Client) prefetchTickets(ctx context.Context) {
	tickets := c.security.Kerberos
	if tickets == nil || !tickets.Slow() {
		return
	}
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	cluster, _ := c.Admin.BrokerMetadata(ctx) // the command's own requests report a failure
	var all sync.WaitGroup
	for _, broker := range cluster.Brokers {
		all.Go(func() { tickets.Prefetch(ctx, broker.Host) })
	}
	all.Wait()
}
