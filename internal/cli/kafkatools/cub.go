package kafkatools

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const retryPause = 250 * time.Millisecond

// cubCommand is the utility of Confluent's images, which init steps call to wait for the cluster.
func cubCommand(t *tool) *cobra.Command {
	t.cmd.Use += " kafka-ready BROKERS SECONDS | sr-ready HOST PORT SECONDS"
	t.cmd.Args = cobra.ArbitraryArgs
	flags := t.cmd.Flags()
	flags.FuncP("config", "c", "the same as --command-config `file`", func(file string) error { return flags.Set("command-config", file) })
	flags.StringP("zookeeper_connect", "z", "", "not supported; use -b instead of this `address`")
	t.alias(map[string]string{"bootstrap_broker_list": "bootstrap-server", "bootstrap-servers": "bootstrap-server"})
	t.cmd.RunE = func(_ *cobra.Command, args []string) error {
		switch {
		case len(args) > 0 && args[0] == "zk-ready":
			t.Warn("not waiting for ZooKeeper, which Chronik does not use")
			return nil
		case len(args) == 4 && args[0] == "sr-ready":
			return awaitRegistry(t.cmd.Context(), net.JoinHostPort(args[1], args[2]), args[3])
		case len(args) != 3 || args[0] != "kafka-ready":
			return t.unsupported("expected kafka-ready -b HOST:PORT BROKERS SECONDS, or sr-ready HOST PORT SECONDS")
		}
		brokers, brokersErr := strconv.ParseUint(args[1], 10, 31)
		seconds, secondsErr := strconv.ParseUint(args[2], 10, 31)
		if brokersErr != nil || secondsErr != nil || seconds == 0 {
			return command.Usagef("kafka-ready needs the number of brokers and a timeout in seconds, as in 'kafka-ready -b kafka:9092 1 30'")
		}
		t.Timeout = time.Duration(seconds) * time.Second
		deadline := time.Now().Add(t.Timeout)
		return t.run(func(ctx context.Context) error {
			ctx, cancel := context.WithDeadline(ctx, deadline) // connecting has used a part of the time
			defer cancel()
			return t.awaitBrokers(ctx, int(brokers))
		})
	}
	return t.cmd
}

func (t *tool) awaitBrokers(ctx context.Context, want int) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would request all topics
	seeds := t.Kafka.SeedBrokers()             // the advertised addresses may not resolve here
	for found, attempt := 0, 0; ; attempt++ {
		if resp, err := req.RequestWith(ctx, seeds[attempt%len(seeds)]); err == nil {
			found = len(resp.Brokers)
		}
		if found >= want {
			return nil
		}
		if clock.Sleep(ctx, retryPause) != nil {
			return fmt.Errorf("found %d of %d brokers within %v; check 'chronik-server cluster status'", found, want, t.Timeout)
		}
	}
}

// awaitRegistry waits until a schema registry serves its configuration.
func awaitRegistry(ctx context.Context, addr, seconds string) error {
	limit, err := strconv.ParseUint(seconds, 10, 31)
	if err != nil {
		return command.Usagef("sr-ready needs a timeout in seconds, as in 'sr-ready schema-registry 8081 30'")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(limit)*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/config", nil)
	if err != nil {
		return err
	}
	for {
		resp, err := http.DefaultClient.Do(req)
		if err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
			err = fmt.Errorf("status %s", resp.Status)
		}
		if clock.Sleep(ctx, retryPause) != nil {
			return fmt.Errorf("the schema registry at %s is not ready after %ds: %w", addr, limit, err)
		}
	}
}
