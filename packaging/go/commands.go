package klogtest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"
)

// Fault is an entry of `klog cluster fault list --json`.
type Fault struct {
	ID     int  `json:"id"`
	Hits   int  `json:"hits"`
	Active bool `json:"active"`
}

// Request is a line of `klog cluster trace --json`.
type Request struct {
	Time      time.Time `json:"time"`
	Node      int       `json:"node"`
	ClientID  string    `json:"client_id"`
	API       string    `json:"api"`
	Version   int       `json:"version"`
	Topics    []string  `json:"topics"`
	Groups    []string  `json:"groups"`
	TxnIDs    []string  `json:"txn_ids"`
	Result    string    `json:"result"`
	Faults    []int     `json:"faults"`
	LatencyMs float64   `json:"latency_ms"`
}

// AddFault runs `klog cluster fault add` and returns the id: AddFault("--api=Produce", "--drop-response", "--times=1").
func (c *Cluster) AddFault(flags ...string) (int, error) {
	var fault Fault
	err := c.decode(&fault, append([]string{"cluster", "fault", "add", "--json"}, flags...)...)
	return fault.ID, err
}

// Faults returns the faults with their hit counts.
func (c *Cluster) Faults() ([]Fault, error) {
	var list struct{ Faults []Fault }
	err := c.decode(&list, "cluster", "fault", "list", "--json")
	return list.Faults, err
}

// RemoveFault removes one fault.
func (c *Cluster) RemoveFault(id int) error {
	return c.call("cluster", "fault", "remove", fmt.Sprint(id))
}

// ClearFaults removes all faults.
func (c *Cluster) ClearFaults() error { return c.call("cluster", "fault", "clear") }

// Trace returns the requests that the cluster handled while body ran. The filters are flags of `klog cluster trace`.
func (c *Cluster) Trace(body func(), filters ...string) (requests []Request, err error) {
	var stdout bytes.Buffer
	tracer := c.command(append([]string{"cluster", "trace", "--json"}, filters...)...)
	tracer.Stdout = &stdout
	pipe, err := tracer.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := tracer.Start(); err != nil {
		return nil, err
	}
	stderr := bufio.NewReader(pipe)
	firstLine, _ := stderr.ReadString('\n')
	if strings.HasPrefix(firstLine, "klog: tracing") {
		func() {
			// This also runs if body calls t.Fatal.
			defer tracer.Process.Signal(syscall.SIGTERM)
			body()
		}()
	}
	rest, _ := io.ReadAll(stderr)
	if err := tracer.Wait(); err != nil {
		return nil, failure("klog cluster trace failed", err, firstLine+string(rest)+stdout.String())
	}
	if bytes.Contains(rest, []byte("klog: lost ")) {
		return nil, fmt.Errorf("the trace is incomplete: use a narrower filter\n%s", rest)
	}
	for decoder := json.NewDecoder(&stdout); err == nil && decoder.More(); {
		requests = append(requests, Request{})
		err = decoder.Decode(&requests[len(requests)-1])
	}
	return requests, err
}

// WaitForGroup waits until the group has committed all existing records. The flags are those of `klog group wait`, such as "--members=2".
// With "--ready", it waits instead until each member has a position, so that the group cannot miss a later record.
func (c *Cluster) WaitForGroup(group string, flags ...string) error {
	return c.call(append(append([]string{"group", "wait"}, flags...), "--", group)...)
}

// WaitForTopic waits until the topic has at least this many committed records. The flags are those of `klog topic wait`.
func (c *Cluster) WaitForTopic(topic string, records int, flags ...string) error {
	return c.call(append(append([]string{"topic", "wait", fmt.Sprint("--records=", records)}, flags...), "--", topic)...)
}

// SaveSnapshot saves the cluster's state, replacing any snapshot of that name.
func (c *Cluster) SaveSnapshot(name string) error {
	return c.call("cluster", "snapshot", "save", "-y", "--", name)
}

// RestoreSnapshot returns the cluster to a saved state.
func (c *Cluster) RestoreSnapshot(name string) error {
	return c.call("cluster", "snapshot", "restore", "-y", "--", name)
}

// Reset empties the cluster, then creates its initial topics and seed records again. The addresses stay the same.
func (c *Cluster) Reset() error { return c.call("cluster", "reset", "-y") }

// ResetKeepingTopics deletes only the records and loads the seed records again, so that clients can stay open.
// The flags are those of `klog cluster reset`, such as "--timeout=30s".
func (c *Cluster) ResetKeepingTopics(flags ...string) error {
	return c.call(append([]string{"cluster", "reset", "-y", "--keep-topics"}, flags...)...)
}

// Compact compacts the topic now.
func (c *Cluster) Compact(topic string) error { return c.call("topic", "compact", "--", topic) }

// Expire applies the topic's retention now.
func (c *Cluster) Expire(topic string) error { return c.call("topic", "expire", "--", topic) }

func (c *Cluster) call(args ...string) error {
	_, err := c.Run(args...)
	return err
}

func (c *Cluster) decode(result any, args ...string) error {
	stdout, err := c.Run(args...)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(stdout), result)
}
