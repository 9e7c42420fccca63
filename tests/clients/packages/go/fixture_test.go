// The Go module, with franz-go. ../run supplies go.mod.
package fixture

import (
	"fmt"
	"net/http"
	"os"
	"reflect"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"klogtest"
)

func TestMain(m *testing.M) {
	if os.Getenv("KILL_SELF") != "" {
		fmt.Println(must(klogtest.New()).Directory)
		ok(syscall.Kill(os.Getpid(), syscall.SIGKILL))
	}
	m.Run()
}

func ok(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	ok(err)
	return value
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func fails(t *testing.T, err error, message string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), message) {
		t.Fatalf("got %v, want an error with %q", err, message)
	}
}

func roundTrip(t *testing.T, klog *klogtest.Cluster, options ...kgo.Opt) {
	options = append(options, kgo.SeedBrokers(klog.Addresses()...), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	client := must(kgo.NewClient(options...))
	defer client.Close()
	ok(client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("tea")}).FirstErr())
	equal(t, string(client.PollRecords(t.Context(), 1).Records()[0].Value), "tea")
	ok(client.CommitUncommittedOffsets(t.Context()))
}

func TestNodesTopicsAndConfigs(t *testing.T) {
	t.Parallel()
	klog := klogtest.Start(t, klogtest.Nodes(3), klogtest.Topics("orders:4"), klogtest.Config("auto.create.topics.enable", "false"))
	equal(t, len(klog.Addresses()), 3)
	roundTrip(t, klog)
	must(klog.Run("consume", "orders", "-e", "-p", "3"))
	_, err := klog.RunWithInput(strings.NewReader("x\n"), "produce", "missing")
	fails(t, err, "missing")
}

func TestTLSWithSASLAndRegistry(t *testing.T) {
	t.Parallel()
	klog := klogtest.Start(t, klogtest.TLS(), klogtest.SASL("SCRAM-SHA-512"), klogtest.Registry(), klogtest.Topics("orders"))
	roundTrip(t, klog, kgo.DialTLSConfig(klog.TLSConfig), kgo.SASL(scram.Auth{User: klog.Username, Pass: klog.Password}.AsSha512Mechanism()))
	request := must(http.NewRequest("GET", klog.RegistryURL+"/subjects", nil))
	request.SetBasicAuth(klog.Username, klog.Password)
	equal(t, must(http.DefaultClient.Do(request)).StatusCode, http.StatusOK)
}

func TestClustersAreIndependent(t *testing.T) {
	before := os.Environ()
	first, second := klogtest.Start(t), klogtest.Start(t)
	must(first.RunWithInput(strings.NewReader("first\n"), "produce", "orders"))
	must(second.RunWithInput(strings.NewReader("second\n"), "produce", "orders"))
	must(first.Run("cluster", "kill", "1"))
	equal(t, must(second.Run("consume", "orders", "-e")), "second\n")
	equal(t, os.Environ(), before)
}

func TestStartFailureHasKlogsMessage(t *testing.T) {
	_, err := klogtest.New(klogtest.Topics("orders:1:3"))
	fails(t, err, "replication factor 3 of topic 'orders' exceeds")
}

func TestFaultsTraceAndWaiting(t *testing.T) {
	t.Parallel()
	klog := klogtest.Start(t, klogtest.Topics("orders"))
	id := must(klog.AddFault("--api=Produce", "--error=NOT_ENOUGH_REPLICAS", "--times=1"))
	requests := must(klog.Trace(func() { must(klog.RunWithInput(strings.NewReader("tea\n"), "produce", "orders")) }, "--api=Produce"))
	equal(t, len(requests), 2)
	equal(t, []string{requests[0].Result, requests[1].Result}, []string{"NOT_ENOUGH_REPLICAS", "OK"})
	equal(t, must(klog.Faults()), []klogtest.Fault{{ID: id, Hits: 1}})
	ok(klog.RemoveFault(id))
	must(klog.AddFault("--client-id=billing", "--drop-response"))
	ok(klog.ClearFaults())
	equal(t, len(must(klog.Faults())), 0)
	_, err := klog.Trace(func() {}, "--api=Prodcue")
	fails(t, err, "Prodcue")
	ok(klog.WaitForTopic("orders", 1))
	fails(t, klog.WaitForTopic("orders", 2, "--timeout=500ms"), "orders")
	must(klog.Run("consume", "orders", "-g", "billing", "-o", "start", "-c", "1"))
	ok(klog.WaitForGroup("billing", "--topic=orders"))
}

func TestSnapshotsAndLogMaintenance(t *testing.T) {
	t.Parallel()
	klog := klogtest.Start(t, klogtest.Topics("orders"), klogtest.Config("log.cleanup.policy", "compact,delete"))
	consume := func() string { return must(klog.Run("consume", "orders", "-e")) }
	must(klog.RunWithInput(strings.NewReader("old\nnew\n"), "produce", "orders", "-k", "key"))
	ok(klog.SaveSnapshot("both"))
	ok(klog.Compact("orders"))
	equal(t, consume(), "new\n")
	ok(klog.Reset())
	equal(t, consume(), "")
	ok(klog.RestoreSnapshot("both"))
	equal(t, consume(), "old\nnew\n")
	must(klog.Run("topic", "config", "set", "orders", "retention.ms=1", "-y"))
	ok(klog.Expire("orders"))
	equal(t, consume(), "")
}

func TestWarningsPortAndFirstNodeID(t *testing.T) {
	klog := klogtest.Start(t, klogtest.FirstNodeID(0), klogtest.Config("node.id", "7"))
	if len(klog.Warnings) != 1 || !strings.Contains(klog.Warnings[0], "node.id is ignored") {
		t.Errorf("warnings: %q", klog.Warnings)
	}
	must(klog.Run("cluster", "logs", "0"))
	_, port, _ := strings.Cut(klog.Brokers, ":")
	if _, err := klogtest.New(klogtest.Port(must(strconv.Atoi(port)))); err == nil || !strings.Contains(err.Error(), port) {
		t.Errorf("a second cluster on port %s: %v", port, err)
	}
}
