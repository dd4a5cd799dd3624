// Program oldsarama writes with sarama 1.45.0, the last version that leaves the greatest timestamp out of a batch's header.
// It is a module of its own, because the tests use a newer one.
//
//	oldsarama BROKER TOPIC CODEC < BATCHES
//
// Each line of the input is a batch for partition 0: a JSON array of the records' timestamps, 0 where none is given.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"time"

	"github.com/IBM/sarama"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: oldsarama BROKER TOPIC CODEC")
	}
	in := json.NewDecoder(os.Stdin)
	for {
		var batch []int64
		if err := in.Decode(&batch); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		if err := write(os.Args[1], os.Args[2], os.Args[3], batch); err != nil {
			log.Fatal(err)
		}
	}
}

// write sends one batch: the producer waits until it has all records.
func write(broker, topic, codec string, batch []int64) error {
	c := sarama.NewConfig()
	c.Version = sarama.V2_1_0_0
	c.Producer.Return.Successes = true
	c.Producer.RequiredAcks = sarama.WaitForAll
	c.Producer.Partitioner = sarama.NewManualPartitioner
	c.Producer.Flush.Messages = len(batch)
	c.Producer.Flush.Frequency = time.Minute
	if err := c.Producer.Compression.UnmarshalText([]byte(codec)); err != nil {
		return err
	}
	p, err := sarama.NewSyncProducer([]string{broker}, c)
	if err != nil {
		return err
	}
	var ms []*sarama.ProducerMessage
	for _, ts := range batch {
		m := &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder("value")}
		if ts > 0 {
			m.Timestamp = time.UnixMilli(ts)
		}
		ms = append(ms, m)
	}
	return errors.Join(p.SendMessages(ms), p.Close())
}
