// A franz-go application that stays open across resets. See ./run.
package openapps

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"klogtest"
)

func TestApplicationStaysOpen(t *testing.T) {
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	rounds, err := strconv.Atoi(os.Getenv("ROUNDS"))
	ok(err)
	klog := klogtest.Start(t, klogtest.Topics("orders:3"))
	client, err := kgo.NewClient(kgo.SeedBrokers(klog.Addresses()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.DisableAutoCommit())
	ok(err)
	defer client.Close()

	var mutex sync.Mutex
	var received, sent []string
	go func() {
		for fetches := client.PollFetches(t.Context()); !fetches.IsClientClosed(); fetches = client.PollFetches(t.Context()) {
			mutex.Lock()
			for _, record := range fetches.Records() {
				received = append(received, string(record.Value))
			}
			for _, failure := range fetches.Errors() {
				received = append(received, failure.Err.Error())
			}
			mutex.Unlock()
			// A failed commit makes the test's wait fail.
			_ = client.CommitUncommittedOffsets(t.Context())
		}
	}()
	send := func(value string, partition int) {
		sent = append(sent, value)
		ok(client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: int32(partition), Value: []byte(value)}).FirstErr())
	}

	ok(klog.WaitForGroup("billing", "--ready"))
	for test := range rounds {
		ok(klog.ResetKeepingTopics())
		for partition := range 3 {
			send(fmt.Sprint(test, "-", partition), partition)
		}
		ok(klog.WaitForGroup("billing"))
		mutex.Lock()
		got := slices.Sorted(slices.Values(received))
		mutex.Unlock()
		if want := slices.Sorted(slices.Values(sent)); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
		send(fmt.Sprint(test, "-late"), test%3)
	}
}
