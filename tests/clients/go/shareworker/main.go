// The franz-go worker for share.py, which describes its arguments and output.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	var failed atomic.Bool
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.ConsumeTopics(os.Args[2]),
		kgo.ShareGroup(os.Args[3]),
		kgo.FetchMaxWait(200*time.Millisecond),
		kgo.MetadataMinAge(200*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, result := range results {
				if result.Err != nil {
					failed.Store(true)
				}
			}
		}),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	for ctx.Err() == nil {
		var completed []string
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(topic string, partition int32, err error) { log.Println(topic, partition, err) })
		for _, record := range fetches.Records() {
			fmt.Println("got", string(record.Value), record.DeliveryCount())
			time.Sleep(5 * time.Millisecond)
			status := outcome(record)
			record.Ack(status)
			if status != kgo.AckRelease {
				completed = append(completed, string(record.Value))
			}
		}
		if client.FlushAcks(ctx) == nil && !failed.Swap(false) {
			for _, value := range completed {
				fmt.Println("done", value)
			}
		}
	}
}

func outcome(record *kgo.Record) kgo.AckStatus {
	switch action, _, _ := strings.Cut(string(record.Value), "-"); {
	case action == "poison", action == "retry" && record.DeliveryCount() == 1:
		return kgo.AckRelease
	case action == "reject":
		return kgo.AckReject
	default:
		return kgo.AckAccept
	}
}
