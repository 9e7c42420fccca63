// The franz-go worker for request_faults.py, which describes its arguments and output.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options,
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.ClientID(os.Args[2]),
		kgo.DefaultProduceTopic(os.Args[2]),
		kgo.MetadataMinAge(100*time.Millisecond),
	)...)
	if err != nil {
		log.Fatal(err)
	}
	return client
}

// isResetNotice reports whether err only says that the log was emptied or the member removed. The client continues after both.
// Which of them a poll returns depends on whether a fetch or a heartbeat is the first request after the reset.
func isResetNotice(err error) bool {
	var loss *kgo.ErrDataLoss
	var session *kgo.ErrGroupSession
	return errors.As(err, &loss) && loss.ResetTo == 0 || errors.As(err, &session) && errors.Is(err, kerr.UnknownMemberID)
}

func next(ctx context.Context, consumer *kgo.Client, isAfterReset bool) (string, error) {
	for {
		fetches := consumer.PollRecords(ctx, 1)
		if records := fetches.Records(); len(records) > 0 {
			return string(records[0].Value), nil
		}
		err := fetches.Err()
		isExpected := isAfterReset && isResetNotice(err)
		if err != nil && !isExpected {
			return "", err
		}
	}
}

func main() {
	ctx, topic := context.Background(), os.Args[2]
	producers := map[string]*kgo.Client{"plain": connect(kgo.DisableIdempotentWrite()), "idempotent": connect()}
	var consumer *kgo.Client
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		command, value, _ := strings.Cut(input.Text(), " ")
		var result string
		var err error
		switch command {
		case "consume":
			if consumer == nil {
				consumer = connect(kgo.ConsumeTopics(topic), kgo.ConsumerGroup(topic), kgo.DisableAutoCommit())
			}
			result, err = next(ctx, consumer, value == "after-reset")
		case "commit":
			err = consumer.CommitUncommittedOffsets(ctx)
		default:
			err = producers[command].ProduceSync(ctx, kgo.StringRecord(value)).FirstErr()
		}
		if err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok", result)
		}
	}
}
