// Package klogtest starts temporary Kafka-compatible clusters for tests:
//
//	klog := klogtest.Start(t, klogtest.Nodes(3), klogtest.Topics("orders:6"))
//	client, err := kgo.NewClient(kgo.SeedBrokers(klog.Addresses()...))
//
// It runs the klog on the PATH, or the binary that the variable KLOG names.
package klogtest

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Cluster is a running cluster on free ports. Its methods are safe for concurrent use, and their errors include klog's message.
// Fields that do not apply to the cluster are empty.
type Cluster struct {
	// Brokers is the value for bootstrap.servers: addresses separated by commas.
	Brokers string `json:"brokers"`
	// ClientProperties is the config for clients based on librdkafka, including TLS and SASL.
	ClientProperties map[string]string `json:"librdkafka_properties"`
	// Env has the variables that `klog cluster run` exports, for an application that the test starts.
	Env map[string]string `json:"env"`
	// TLSConfig trusts the cluster's CA.
	TLSConfig        *tls.Config `json:"-"`
	Directory        string      `json:"directory"`
	SecurityProtocol string      `json:"security_protocol"`
	CAFile           string      `json:"ca_file"`
	SASLMechanism    string      `json:"sasl_mechanism"`
	Username         string      `json:"username"`
	Password         string      `json:"password"`
	RegistryURL      string      `json:"registry_url"`
	TokenURL         string      `json:"token_url"`
	// Warnings are those of the start, such as an ignored config. They are also printed to stderr.
	Warnings []string `json:"warnings"`

	binary string
	cliEnv map[string]string
	stop   func() error
}

// Option is a list of flags of `klog cluster run`.
type Option []string

// Nodes sets the number of nodes, which defaults to 1.
func Nodes(count int) Option { return Option{fmt.Sprint("--nodes=", count)} }

// Config sets a broker config.
func Config(key, value string) Option { return Option{"--set=" + key + "=" + value} }

// Topics creates topics, each given as NAME[:PARTITIONS[:REPLICAS]].
func Topics(topics ...string) Option {
	var flags Option
	for _, topic := range topics {
		flags = append(flags, "--topic="+topic)
	}
	return flags
}

// Registry also runs a schema registry.
func Registry() Option { return Option{"--with=registry"} }

// TLS requires TLS, with a generated CA.
func TLS() Option { return Option{"--tls"} }

// SASL requires a mechanism such as SCRAM-SHA-512, with a generated user.
func SASL(mechanism string) Option { return Option{"--sasl=" + mechanism} }

// File reads a cluster.yaml.
func File(path string) Option { return Option{"--file=" + path} }

// Port sets the port of the first node. The others count up. The default is free ports.
func Port(port int) Option { return Option{fmt.Sprint("--port=", port)} }

// FirstNodeID sets the id of the first node, which defaults to 1. The others count up.
func FirstNodeID(id int) Option { return Option{fmt.Sprint("--first-node-id=", id)} }

// Args passes other flags of `klog cluster run`.
func Args(flags ...string) Option { return flags }

// Start starts a cluster that is removed when the test ends. The test fails if the cluster cannot start, or if a node crashes on its own.
func Start(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	cluster, err := New(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Stop(); err != nil {
			t.Error(err)
		}
	})
	return cluster
}

// New starts a cluster outside a test, for example in TestMain. It is removed by Stop, or when this process ends in any way.
func New(options ...Option) (*Cluster, error) {
	c := &Cluster{binary: os.Getenv("KLOG")}
	if c.binary == "" {
		c.binary = "klog"
	}
	holder := c.command("cluster", "run", "--hold")
	for _, option := range options {
		holder.Args = append(holder.Args, option...)
	}
	var stderr bytes.Buffer
	holder.Stderr = &stderr
	stdin, stdinErr := holder.StdinPipe()
	stdout, stdoutErr := holder.StdoutPipe()
	if err := errors.Join(stdinErr, stdoutErr, holder.Start()); err != nil {
		return nil, fmt.Errorf("cannot run klog: %w; put it on the PATH, or set KLOG to its path", err)
	}
	line, err := bufio.NewReader(stdout).ReadBytes('\n')
	if err != nil {
		if exitErr := holder.Wait(); exitErr != nil {
			err = exitErr
		}
		return nil, failure("cannot start the cluster", err, stderr.String())
	}
	// The goroutine also keeps the garbage collector from closing stdin.
	exited := make(chan error, 1)
	go func() { exited <- holder.Wait() }()
	c.stop = sync.OnceValue(func() error {
		stdin.Close()
		err := <-exited
		return failure("the cluster failed", err, stderr.String())
	})
	if err := c.readDetails(line); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	for _, warning := range c.Warnings {
		fmt.Fprintln(os.Stderr, "klog:", warning)
	}
	return c, nil
}

func (c *Cluster) readDetails(line []byte) error {
	details := struct {
		*Cluster
		CLIEnv *map[string]string `json:"cli_env"`
	}{c, &c.cliEnv}
	if err := json.Unmarshal(line, &details); err != nil || c.CAFile == "" {
		return err
	}
	pem, err := os.ReadFile(c.CAFile)
	c.TLSConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	c.TLSConfig.RootCAs.AppendCertsFromPEM(pem)
	return err
}

// Addresses returns the brokers as a list.
func (c *Cluster) Addresses() []string { return strings.Split(c.Brokers, ",") }

// Stop removes the cluster. It fails if a node or service crashed on its own.
func (c *Cluster) Stop() error { return c.stop() }

// Run runs a klog subcommand against this cluster and returns its stdout.
func (c *Cluster) Run(args ...string) (string, error) { return c.RunWithInput(nil, args...) }

// RunWithInput is like Run, with input for the subcommand's stdin.
func (c *Cluster) RunWithInput(input io.Reader, args ...string) (string, error) {
	var stderr bytes.Buffer
	// With --quiet, stderr has only warnings and errors.
	command := c.command(append([]string{"--quiet"}, args...)...)
	command.Stdin, command.Stderr = input, &stderr
	stdout, err := command.Output()
	if err == nil {
		fmt.Fprint(os.Stderr, stderr.String())
	}
	// With --json, the error is on stdout.
	if err != nil && slices.Contains(args, "--json") {
		stderr.Write(stdout)
	}
	return string(stdout), failure("klog "+strings.Join(args[:min(2, len(args))], " ")+" failed", err, stderr.String())
}

func (c *Cluster) command(args ...string) *exec.Cmd {
	command := exec.Command(c.binary, args...)
	command.Env = os.Environ()
	for name, value := range c.cliEnv {
		command.Env = append(command.Env, name+"="+value)
	}
	return command
}

// failure adds klog's message to err, unless err is nil.
func failure(what string, err error, message string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s (%w):\n%s", what, err, strings.TrimSpace(message))
}
